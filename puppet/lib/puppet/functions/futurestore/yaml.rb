# frozen_string_literal: true

require 'yaml'

# Formats settings as a Futurestore configuration file.
Puppet::Functions.create_function(:'futurestore::yaml') do
  dispatch :yaml do
    param 'Hash', :settings
    return_type 'String'
  end

  def yaml(settings)
    "# Puppet writes this file.\n#{YAML.dump(settings).delete_prefix("---\n")}"
  end
end
