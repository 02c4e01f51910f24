description: Deploy a version to the web servers, once a release manager has approved it
parameters:
  version:
    type: 'Pattern[/\A[0-9]+\.[0-9]+\z/]'
    description: The version to deploy, such as 2.4
steps:
  - name: confirm
    approve:
      question: Deploy version $version?
      roles: [release-managers]
  - name: deploy
    targets: demo-web*
    concurrency: 1
    command: sleep 2 && echo deployed $version
