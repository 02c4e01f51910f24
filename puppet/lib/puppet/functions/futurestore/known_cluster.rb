# frozen_string_literal: true

require_relative '../../../puppet_x/futurestore/relay' unless defined?(PuppetX::Futurestore::Relay)

# Returns the cluster that the compiler's relay remembers, even if all of its servers have been reinstalled: its `id`, the addresses
# of its `servers`, and whether it `has_leader` now. Returns undef without a relay, as on a new site.
Puppet::Functions.create_function(:'futurestore::known_cluster') do
  dispatch :known_cluster do
    return_type 'Optional[Struct[{ id => String, servers => Array[String], has_leader => Boolean }]]'
  end

  def known_cluster
    relay = PuppetX::Futurestore::Relay.new
    status = relay.status
    # A relay learns the id from the first server of a new site, before there is a cluster. A 0.1.0 relay does not report the difference, so
    # it counts only while no server answers.
    return nil unless status['cluster_id'] && status.fetch('cluster_formed', !status['connected'])

    has_leader = leader?(relay, status['principal'].split(':', 2).last)
    { 'id' => status['cluster_id'], 'servers' => status.fetch('servers', []), 'has_leader' => has_leader }
  rescue PuppetX::Futurestore::RelayUnreachable => e
    Puppet.notice("Futurestore: cannot check whether a server without data belongs to a lost cluster: #{e.message}")
    nil
  end

  private

  # Only a leader can confirm a read. The key does not exist, so the relay has no copy of it.
  def leader?(relay, node)
    relay.future("nodes/#{node}/relay/leader-check", cached: false)
    true
  rescue PuppetX::Futurestore::Failure
    false
  end
end
