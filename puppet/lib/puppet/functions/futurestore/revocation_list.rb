# frozen_string_literal: true

# The revocation list of Puppet's CA as it is now. An agent's own copy grows old: Puppet 7 never refreshes it.
Puppet::Functions.create_function(:'futurestore::revocation_list') do
  # @param present The file with the list of an earlier run. It stays while the CA is down, or revoked nodes would get in again.
  dispatch :revocation_list do
    optional_param 'String', :present
    return_type 'String'
  end

  def revocation_list(present = nil)
    Puppet.runtime[:http].create_session.route_to(:ca).get_certificate_revocation_list.last
  rescue Puppet::HTTP::HTTPError, Puppet::SSL::SSLError => e
    file = present && File.size?(present) ? present : Puppet[:hostcrl]
    Puppet.warning("Futurestore: the CA gives no revocation list, so #{file} is used: #{e.message}")
    File.read(file)
  end
end
