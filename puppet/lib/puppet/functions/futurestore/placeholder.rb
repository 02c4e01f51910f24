# frozen_string_literal: true

# Returns a string that stands for a future's value, for templates, interpolation and the parameters of any module. On
# the node, each resource that contains it awaits the key and gets the value in its place.
#
# @example
#   $app = futurestore::placeholder('nodes/app1/out/address', { 'type' => 'ipv4' })
#   nginx::resource::server { 'shop': proxy => "http://${app}:8080" }
Puppet::Functions.create_function(:'futurestore::placeholder', Puppet::Functions::InternalFunction) do
  # @param key The key. With the option `any`, several keys.
  # @param options `type`: what the value must be: `word` (default), `host`, `ipv4`, `ipv6`, or `token`, which may be a secret.
  #   Also those of `futurestore::await`.
  # @return [String] a string of that type
  dispatch :placeholder do
    scope_param
    param 'Variant[String[1], Array[String[1], 1]]', :key
    # Without quotes, `default` is a keyword.
    optional_param 'Hash[Variant[String[1], Default], Any]', :options
    return_type 'String'
  end

  def placeholder(scope, key, options = {})
    require_relative '../../../puppet_x/futurestore/placeholders' unless defined?(PuppetX::Futurestore::Placeholders)
    PuppetX::Futurestore::Placeholders.make(scope.compiler, key, options.transform_keys(&:to_s))
  end
end
