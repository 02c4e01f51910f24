# frozen_string_literal: true

require 'puppet/parameter/boolean'
require_relative '../../puppet_x/futurestore/hooks' unless defined?(PuppetX::Futurestore::Hooks)
require_relative '../../puppet_x/futurestore/readers_need' unless defined?(PuppetX::Futurestore::ReadersNeed)

Puppet::Type.newtype(:futurestore_value) do
  @doc = <<~DOC
    Publishes the value of a future. Use `require`, `->` or `notify` to control when. The future is declared when the Puppet run
    starts, with this node as its producer, and rejected if the resource fails, unless it has a value already.

        futurestore_value { "nodes/${trusted['certname']}/out/port":
          value   => 5432,
          require => Service['postgresql'],
        }

    Set exactly one of `value`, `source` and `command`. If the future already has the same value, nothing changes; otherwise the
    value is replaced. `ensure => rejected` notifies waiting nodes that no value will come, and why. `ensure => absent` deletes the key.
  DOC

  newproperty(:ensure) do
    desc 'Whether the future has a value (`resolved`), is `rejected`, with `code` and `reason`, or is deleted (`absent`).'

    newvalue(:resolved) { provider.publish }
    newvalue(:rejected) { provider.reject }
    newvalue(:absent) { provider.remove }
    defaultto :resolved

    def retrieve
      provider.state
    end

    def insync?(is)
      is == should && provider.as_wanted?
    end

    # The event never shows the value. Puppet 8 asks for a text in noop, too, when nothing was published.
    def change_to_s(_current, _desired)
      noop ? super : provider.change
    end
  end

  newparam(:key, namevar: true) do
    desc 'The key: segments of `A-Z a-z 0-9 . _ ~ @ : = -`, separated by slashes.'

    validate do |value|
      unless value.is_a?(String) && value.match?(%r{\A[A-Za-z0-9._~@:=-]+(/[A-Za-z0-9._~@:=-]+){0,15}\z})
        raise ArgumentError, "#{value.inspect} is not a valid key: use up to 16 segments of A-Z a-z 0-9 . _ ~ @ : = -, separated by slashes"
      end
    end
  end

  newparam(:value) do
    desc 'The value. A string is published unchanged; a number, a boolean, an array or a hash as JSON. It may contain Deferreds ' \
         'at any depth. A `Sensitive` value is published as sensitive.'
  end

  newparam(:source) do
    desc 'The absolute path of a file on the node whose content is the value. Every Puppet run reads it.'

    validate do |value|
      raise ArgumentError, "source must be an absolute path, not #{value.inspect}" unless Puppet::Util.absolute_path?(value.to_s)
    end
  end

  newparam(:command) do
    desc 'A command whose standard output, without the final newline, is the value: a string for `/bin/sh -c`, or an array ' \
         '(the program and its arguments). It runs only while the future has no value (or it has expired or was rejected), and ' \
         'again when the resource is notified or its `command`, `user`, `content_type` or `ttl` changes. Empty output is an error. ' \
         'It also runs if this machine has no record of publishing the stored value, and the resource fails if the two differ.'

    validate do |value|
      texts = value.is_a?(Array) ? value : [value]
      unless texts.any? && texts.all? { |one| one.is_a?(String) && !one.empty? }
        raise ArgumentError, 'command must be a non-empty string or an array of non-empty strings'
      end
    end
  end

  newparam(:command_timeout) do
    desc 'How long the command may take, in seconds. 0: no limit.'
    defaultto 300
    validate { |value| Float(value) }
    munge { |value| Float(value) }
  end

  newparam(:user) do
    desc 'The user that the command runs as, in `/`. Default: the user of the Puppet agent, usually root.'

    validate do |value|
      own = [Process.uid.to_s, Etc.getpwuid(Process.uid)&.name]
      raise ArgumentError, 'only root can run a command as another user' unless Puppet.features.root? || own.include?(value.to_s)
    end
  end

  newparam(:content_type) do
    desc 'The content type. By default `application/json` for data, `text/plain; charset=utf-8` for strings, ' \
         '`application/octet-stream` for bytes that are not UTF-8.'
  end

  newparam(:ttl) do
    desc "How long the value is valid after it is published, in seconds or as '90s', '2h', '1d'. See " \
         '`renew`.'
    munge { |value| PuppetX::Futurestore::Durations.ms(value, 'ttl') }
  end

  newparam(:renew, boolean: true, parent: Puppet::Parameter::Boolean) do
    desc 'Whether each Puppet run restarts the `ttl`, so that the value stays valid while the node keeps running Puppet.'
    defaultto false
  end

  newparam(:sensitive, boolean: true, parent: Puppet::Parameter::Boolean) do
    desc 'Whether the value is a secret, which is kept out of listings, logs and reports, ' \
         'also on the nodes that await it. A `Sensitive` value is always a secret.'
    defaultto false
  end

  newparam(:sealed_for) do
    desc "The only nodes that can read the value: certnames, or terms such as `role=web`, which match certificate " \
         'extensions. The resource waits for each named node, and for one node of each term. A Puppet run seals the value again if ' \
         'the readers have changed. A sealed value is always a secret.'

    validate do |value|
      names = Array(value)
      unless names.any? && names.all? { |one| one.is_a?(String) && !one.empty? }
        raise ArgumentError, "sealed_for must be certnames or terms such as 'role=web', not #{value.inspect}"
      end
    end
    munge { |value| Array(value) }
  end

  newparam(:publish_first, boolean: true, parent: Puppet::Parameter::Boolean) do
    desc 'Whether this resource and its prerequisites are applied before unrelated resources, regardless of manifest order. ' \
         'Default: `publish_first` in futurestore.yaml, which is false.'
  end

  newparam(:code) do
    desc 'With `ensure => rejected`: a short code.'
    defaultto 'REJECTED'
  end

  newparam(:reason) do
    desc 'With `ensure => rejected`: the explanation. Each resource that waits for the future fails with this message.'
  end

  validate do
    # A manifest can switch `ensure` and keep the other attributes.
    next if self[:ensure] == :absent

    given = %i[value source command].reject { |name| self[name].nil? }
    if self[:ensure] == :rejected
      raise ArgumentError, "ensure => rejected requires a reason for rejecting #{self[:key]}" if self[:reason].to_s.empty?
      raise ArgumentError, "#{given.first} cannot be used with ensure => rejected" if given.any?
      raise ArgumentError, 'sealed_for cannot be used with ensure => rejected: rejections are not encrypted' if self[:sealed_for]
    elsif given.size != 1
      raise ArgumentError, "exactly one of value, source and command must be set, got #{given.empty? ? 'none' : given.join(' and ')}"
    elsif self[:user] && !self[:command]
      raise ArgumentError, 'user can only be used with command'
    elsif self[:reason]
      raise ArgumentError, 'reason can only be used with ensure => rejected'
    end
  end

  autorequire(:file) { self[:source] }
  autorequire(:user) { self[:user] }
  # The node's first run brings the relay, too.
  autorequire(:service) { PuppetX::Futurestore::Run::RELAY_SERVICE }

  def finish
    extend(PuppetX::Futurestore::ReadersNeed::Publisher) if self[:sealed_for] && self[:ensure] == :resolved
    super
  end

  # A notification runs the command again.
  def refresh
    provider.publish_again if self[:command] && self[:ensure] == :resolved
  end

  # The value as the manifest has it, and whether it is a secret.
  # @return [Array(Object, Boolean)]
  def revealed_value
    data, secret = PuppetX::Futurestore::Values.revealed(PuppetX::Futurestore::Deferreds.resolved(self[:value]))
    [data, secret || secret?]
  end

  # The node itself reads what a command has printed. So it can seal that for readers that come later, without running it again.
  def readers
    self[:command] ? self[:sealed_for] | [Puppet[:certname]] : self[:sealed_for]
  end

  def secret?
    @secret == true || self[:sensitive] == true || !self[:sealed_for].nil?
  end

  # Puppet warns that it cannot redact a sensitive parameter. No event shows these, so the warning would be wrong.
  def set_sensitive_parameters(names) # rubocop:disable Naming/AccessorMethodName
    own = names & %i[value source command]
    @secret = true if own.any?
    own.each { |name| parameter(name).sensitive = true if parameter(name) }
    super(names - own)
  end
end
