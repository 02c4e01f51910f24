# frozen_string_literal: true

require_relative '../../puppet_x/futurestore/hooks' unless defined?(PuppetX::Futurestore::Hooks)

Puppet::Type.newtype(:futurestore_turn) do
  @doc = <<~DOC
    Restarts a service on one node at a time:

        exec { 'galera is healthy':
          command => '/usr/local/bin/galera-is-synced', refreshonly => true, tries => 30, try_sleep => 2,
        }
        futurestore_turn { 'galera': guards => Service['mysql'], until => Exec['galera is healthy'] }

    The Puppet run acquires the turn before any restart of the service, and applies other resources while it waits. It releases the
    turn when the resource in `until` has been applied. If that resource fails, the node keeps the turn. A Puppet run that restarts
    nothing does not acquire the turn. If a `reboot` resource or an `exec` reboots the machine, the turn lasts until it has booted.
    Declare a reboot by the site's own script, or a delayed one, with `reboot`.

    Resources that the turn notifies are also guarded: `File['/etc/mysql/my.cnf'] ~> Futurestore_turn['galera'] ~> Service['mysql']`.
  DOC

  newparam(:name, namevar: true) do
    desc 'The name of the turn. It must be the same on all nodes that share the turn.'

    validate do |value|
      unless value.is_a?(String) && value.match?(/\A[A-Za-z0-9._~@:=-]+\z/)
        raise ArgumentError, "#{value.inspect} is not a valid turn name: use only A-Z a-z 0-9 . _ ~ @ : = -"
      end
    end
  end

  newparam(:guards) do
    desc 'The resources that need the turn to refresh, such as `Service[haproxy]`. A class or a defined type means the ' \
         'services and reboots that it contains. An `Exec` needs the turn whenever its command runs.'
  end

  newparam(:reboot) do
    desc 'The execs whose command reboots the machine, at once or later, so that the turn lasts until it has booted. They are guarded, ' \
         'too. `true` means the only guarded `Exec`.'

    munge { |value| { 'true' => true, 'false' => false }.fetch(value.to_s, value) }
  end

  newparam(:at_most) do
    desc 'How many nodes may hold the turn at once. If nodes disagree, the lowest value applies.'
    defaultto 1

    munge do |value|
      number = Integer(value)
      raise ArgumentError, "at_most must be a positive integer, not #{value.inspect}" unless number.positive?

      number
    end
  end

  newparam(:until) do
    desc 'The resource that must succeed before the turn is released, such as an `Exec` that checks the health of the cluster. It is ' \
         'applied after everything that the turn guards. Default: the turn is released once those resources are applied.'
  end

  newparam(:timeout) do
    desc "How long to wait for the turn once nothing else is left to do, in seconds or as '90s', '2h'. Then the resource fails, and " \
         'the next Puppet run retries.'
    defaultto '45m'
    validate { |value| PuppetX::Futurestore::Durations.ms(value, 'timeout') }
  end

  # The node's first run brings the relay, too.
  autorequire(:service) { PuppetX::Futurestore::Run::RELAY_SERVICE }

  # @return [Puppet::Type, nil] the resource in `until`
  def check
    return if self[:until].nil?

    @check ||= catalog.resource(self[:until].to_s) ||
               raise(Puppet::Error, "#{ref}: until must be a single resource in the catalog, such as Exec['healthy'], not #{self[:until]}")
  end

  # @return [Array<Puppet::Type>] the resources in `guards` and in `reboot`
  def guarded
    @guarded ||= reboots | [self[:guards]].flatten.compact.flat_map { |reference| guarded_by(reference) }
  end

  # @return [Array<Puppet::Type>] the execs that `reboot` names
  def reboots
    @reboots ||= ([self[:reboot]].flatten - [nil, true, false]).map do |reference|
      named = catalog.resource(reference.to_s) if reference.to_s.start_with?('Exec[')
      named || raise(Puppet::Error, "#{reference} in reboot is not an exec in the catalog: specify true, or one such as Exec['reboot']")
    end
  end

  # A misspelt name would leave the service unguarded, so it stops the run before anything is changed.
  def pre_run_check
    resources = guarded
    if self[:reboot] && !defined?(PuppetX::Futurestore::Reboots::Declared)
      raise Puppet::Error, 'reboot needs a newer module futurestore than this Puppet run has loaded with its facts: run the agent again'
    end

    supported = PuppetX::Futurestore::Hooks.guard_refreshes?
    return if supported && catalog.equal?(PuppetX::Futurestore::Run.current&.transaction&.catalog)

    reason = supported ? 'work only in the catalog of puppet agent or puppet apply' : "do not work with Puppet #{Puppet.version} on this system"
    refuse = proc { raise Puppet::Error, "turns #{reason}: use the command futurestore turn" }
    [self, *resources].each do |one|
      one.define_singleton_method(:refresh, &refuse)
      one.property(:returns)&.define_singleton_method(:sync, &refuse) if one.type == :exec
    end
  end

  # Puppet passes the notification on. The turn was taken before.
  def refresh; end

  private

  def disruptive?(resource)
    resource.type == :service || reboots.include?(resource) || PuppetX::Futurestore::Reboots.possible?(resource)
  end

  def guarded_by(reference)
    named = catalog.resource(reference.to_s) if reference.to_s.match?(/\A[\w:]+\[.+\]\z/m)
    raise Puppet::Error, "#{reference} in guards is not in the catalog: specify a resource such as Service['haproxy']" unless named

    container = named.is_a?(Puppet::Type.type(:component))
    found = container ? catalog.downstream_from_vertex(named).keys.select { |one| disruptive?(one) } : [named]
    return found if found.any? { |one| one.respond_to?(:refresh) }

    raise Puppet::Error, "#{reference} in guards #{container ? 'contains no service' : 'cannot be refreshed'}: specify the service itself"
  end
end
