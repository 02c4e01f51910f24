# frozen_string_literal: true

require 'json'

# Returns the console's realm, and a policy and a binding for each of its roles. `futurestore console apply` adds the same.
Puppet::Functions.create_function(:'futurestore::console_policies') do
  dispatch :console_policies do
    param 'Optional[Hash]', :settings
    param 'Array[String]', :policy_names
    return_type 'Hash'
  end

  def console_policies(settings, policy_names)
    return { 'realms' => {}, 'policies' => {}, 'bindings' => [] } if settings.nil?

    roles = checked_roles(settings['roles'], policy_names + %w[admin agent viewer console])
    jwt = { 'issuer' => 'futurestore-console', 'audience' => 'futurestore', 'algorithms' => ['ES256'],
            'keys' => key_set(settings['key']), 'identity' => 'sub' }
    own = view_rules + [{ 'allow' => ['*'], 'on' => ['futurestore/console/**', 'incidents/**'] }]
    {
      'realms' => { 'console' => { 'jwt' => jwt, 'vars' => { 'user' => 'cn', 'roles' => 'list:roles' }, 'capped' => true } },
      'policies' => { 'console' => own }.merge(roles.transform_values { |role| rules_of(role) }),
      'bindings' => [{ 'realm' => 'console', 'principal' => 'console', 'policies' => ['console'] }] +
        roles.keys.map { |name| { 'realm' => 'console', 'where' => { 'roles' => name }, 'policies' => [name] } },
    }
  end

  def refuse(problem)
    raise Puppet::ParseError, "futurestore::console: #{problem}"
  end

  def checked_roles(roles, taken)
    refuse('roles must be a hash of roles, each with its settings') unless roles.is_a?(Hash) && roles.values.all?(Hash)
    (roles.keys & taken).each { |name| refuse("the role #{name} has the name of another policy: rename it") }
    roles
  end

  # OpenSSL in a Puppet server's JRuby cannot read such a key. Both PKCS #8 and SEC 1 name the curve, and end with the public point.
  def key_set(pem)
    der = pem.to_s[/-----BEGIN (?:EC )?PRIVATE KEY-----([^-]+)-----END/, 1].to_s.unpack1('m')
    p256 = '06082a8648ce3d030107'
    point = der.unpack1('H*').match(/#{p256}(?:\h\h)*a14403420004(\h{64})(\h{64})\z/)
    refuse('key must be the text that `futurestore console new-key` prints') unless point
    x, y = point.captures.map { |hex| [[hex].pack('H*')].pack('m0').tr('+/', '-_').delete('=') }
    JSON.generate('keys' => [{ 'kty' => 'EC', 'crv' => 'P-256', 'x' => x, 'y' => y }])
  end

  def view_rules
    [{ 'allow' => %w[get await list subscribe], 'on' => '**' }, { 'allow' => ['cluster.status', 'member.list'] }]
  end

  def release_rules
    [{ 'allow' => ['reject'], 'on' => 'nodes/*/turns/*/granted' }, { 'allow' => ['delete'], 'on' => 'nodes/*/turns/*/at_work' }]
  end

  def rules_of(role)
    start, approve = %w[start approve].map { |name| Array(role[name]) }
    rules = role['view'] == true ? view_rules : []
    rules << { 'allow' => %w[resolve delete], 'on' => 'incidents/*/notes/${user}' } if role['notes'] == true
    rules << { 'allow' => ['resolve'], 'on' => 'schedules/*/state' } if role['schedules'] == true
    rules += release_rules if role['turns'] == true
    rules << { 'allow' => %w[resolve delete], 'on' => ['reruns/paused', 'reruns/paused/*'] } if role['reruns'] == true
    rules << { 'start' => start } unless start.empty?
    return rules if approve.empty?

    rules << { 'follow' => approve }
    rules << { 'allow' => %w[resolve reject], 'on' => approve.map { |plan| "plans/#{plan}/runs/*/approvals/**" } }
  end
end
