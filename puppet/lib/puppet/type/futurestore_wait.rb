# frozen_string_literal: true

require 'puppet/parameter/boolean'
require_relative '../../puppet_x/futurestore/hooks' unless defined?(PuppetX::Futurestore::Hooks)
require_relative '../../puppet_x/futurestore/module_versions' unless defined?(PuppetX::Futurestore::ModuleVersions)

Puppet::Type.newtype(:futurestore_wait) do
  @doc = <<~DOC
    Holds back the resources that depend on it until its futures have values. It also works where Puppet
    resolves Deferreds before it applies the catalog.

        futurestore_wait { 'the database':
          keys   => ['nodes/db1/out/address', 'nodes/db1/out/port'],
          before => Service['web'],
        }

    It fails if a future is rejected or late.
  DOC

  newproperty(:ensure) do
    desc 'Whether the futures have values.'

    newvalue(:available) { provider.wait }
    defaultto :available

    def retrieve
      provider.state
    end

    # Puppet 8 asks for a text in noop, too, when nothing has waited.
    def change_to_s(_current, _desired)
      noop ? super : provider.change
    end
  end

  newparam(:name, namevar: true) do
    desc 'A name. It is used as the key if `keys` is not set.'
  end

  newparam(:keys) do
    desc 'The key to wait for, or an array of keys.'
    munge { |value| Array(value) }
  end

  newparam(:any, boolean: true, parent: Puppet::Parameter::Boolean) do
    desc 'Whether one of the keys is enough.'
    defaultto false
  end

  newparam(:at_least) do
    desc 'How many of the keys are enough.'
    munge { |value| Integer(value) }
  end

  newparam(:timeout) do
    desc "How long to wait once nothing else is left to do, in seconds or as '90s', '10m'. Default: `timeout` in futurestore.yaml."
  end

  newparam(:least_generation) do
    desc 'The lowest generation to accept. Earlier generations are ignored.'
    munge { |value| Integer(value) }
  end

  # The node's first run brings the relay, too.
  autorequire(:service) { PuppetX::Futurestore::Run::RELAY_SERVICE }

  validate { need }

  def futurestore_need?
    true
  end

  # @return [PuppetX::Futurestore::Need]
  def need
    PuppetX::Futurestore::ModuleVersions.check
    @need ||= (self[:at_least] ? number_of_keys : all_or_any).as_gate
  end

  private

  def number_of_keys
    PuppetX::Futurestore::ManyNeed.new(awaited_keys, { 'at_least' => self[:at_least], 'timeout' => self[:timeout] }.compact)
  end

  def all_or_any
    options = { 'any' => self[:any] == true, 'timeout' => self[:timeout], 'least_generation' => self[:least_generation] }
    PuppetX::Futurestore::Need.new(awaited_keys, options.compact)
  end

  def awaited_keys
    self[:keys] || [self[:name]]
  end
end
