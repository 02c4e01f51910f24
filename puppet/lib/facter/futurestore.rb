# frozen_string_literal: true

library = File.realpath('../puppet_x/futurestore', __dir__)

# Every Puppet run collects facts before it has a catalog, so the module installs its extensions of Puppet here.
if defined?(Puppet) && Puppet.respond_to?(:version)
  # All at once: before a function needs one of these files, a change of environment may replace it with another version.
  Dir.glob('*.rb', base: library).sort.each { |file| require File.join(library, file) } unless defined?(PuppetX::Futurestore::Hooks)
  require_relative '../puppet_x/futurestore/ordered_run' unless defined?(PuppetX::Futurestore::OrderedRun)
else
  require 'puppet'
end
require_relative '../puppet_x/futurestore/node' unless defined?(PuppetX::Futurestore::Node)
require_relative '../puppet_x/futurestore/relay' unless defined?(PuppetX::Futurestore::Relay)

Facter.add(:futurestore) do
  # Plugins reach every node, and Ruby on Windows may have no Unix sockets.
  confine { !Gem.win_platform? }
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
