# frozen_string_literal: true

require 'json'

# Formats a value as JSON, for use on one line of a YAML file.
Puppet::Functions.create_function(:'futurestore::json') do
  dispatch :json do
    param 'Data', :value
    return_type 'String'
  end

  def json(value)
    JSON.generate(value)
  end
end
