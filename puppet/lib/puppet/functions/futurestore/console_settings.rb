# frozen_string_literal: true

# Looks up `futurestore::console` in Hiera, with sensitive values unwrapped. It is not a class parameter, because every node's catalog
# would then contain its secrets.
Puppet::Functions.create_function(:'futurestore::console_settings') do
  dispatch :console_settings do
    return_type 'Optional[Hash]'
  end

  def console_settings
    require_relative '../../../puppet_x/futurestore/hiera_entry' unless defined?(PuppetX::Futurestore::HieraEntry)
    settings = unwrapped(PuppetX::Futurestore::HieraEntry.lookup(closure_scope, 'futurestore::console'))
    return nil if settings.nil?

    nodes = settings.is_a?(Hash) && settings['nodes']
    unless nodes.is_a?(Array) && nodes.all?(String)
      raise Puppet::ParseError, 'futurestore::console needs nodes: a list of the certnames that run the console'
    end

    settings.merge('nodes' => nodes.map(&:downcase))
  end

  def unwrapped(value)
    case value
    when Puppet::Pops::Types::PSensitiveType::Sensitive then unwrapped(value.unwrap)
    when Hash then value.transform_values { |inner| unwrapped(inner) }
    when Array then value.map { |inner| unwrapped(inner) }
    # Ruby would write a string that occurs twice as a YAML alias.
    when String then value.dup
    else value
    end
  end
end
