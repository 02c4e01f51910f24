# Only the rules that find mistakes.
AllCops:
  # The oldest Ruby that the module supports: JRuby in Puppet Server 7.
  TargetRubyVersion: 2.6
  DisabledByDefault: true
  SuggestExtensions: false
Lint:
  Enabled: true
Security:
  Enabled: true
