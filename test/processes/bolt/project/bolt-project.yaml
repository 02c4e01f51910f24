name: site
analytics: false
save-rerun: false
