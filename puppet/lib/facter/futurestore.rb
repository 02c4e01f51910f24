# frozen_string_literal: true

# Pluginsync reaches every node, but no relay runs on Windows.
return if Gem.win_platform?

library = File.realpath('../puppet_x/futurestore', __dir__)
in_puppet = defined?(Puppet) && Puppet.respond_to?(:version)
require 'puppet' unless in_puppet

begin
  # Every Puppet run collects facts before it has a catalog, so the module installs its extensions of Puppet here. It loads all
  # files at once: before a function needs one, a change of environment may replace it with another version.
  names = in_puppet && !defined?(PuppetX::Futurestore::Hooks) ? Dir.glob('*.rb', base: library).sort : []
  names << 'ordered_run' if in_puppet && !defined?(PuppetX::Futurestore::OrderedRun)
  names << 'node' unless defined?(PuppetX::Futurestore::Node)
  names << 'relay' unless defined?(PuppetX::Futurestore::Relay)
  names.each { |name| require File.join(library, name) }
rescue ScriptError, StandardError => e
  Puppet.warning("Futurestore does not support Puppet #{Puppet.version} with Ruby #{RUBY_VERSION} (#{e.message[/.{0,200}/]}). " \
                 'Catalogs without futures are not affected')
  return
end

Facter.add(:futurestore) do
  setcode do
    relay = PuppetX::Futurestore::Relay.new
    status = relay.status
    { 'socket' => relay.socket, 'reachable' => true }.merge(status.slice('connected', 'server', 'cluster_id', 'principal', 'version'))
                                                     .merge(PuppetX::Futurestore::Node.facts)
  rescue PuppetX::Futurestore::Failure => e
    { 'socket' => relay&.socket, 'reachable' => false, 'reason' => e.message }.compact.merge(PuppetX::Futurestore::Node.facts)
  end
end

# Set only while an order is executed: it identifies the class that the Puppet server should compile.
Facter.add(:futurestore_order) do
  setcode { PuppetX::Futurestore::OrderedRun::WANTED if defined?(PuppetX::Futurestore::OrderedRun) }
end
