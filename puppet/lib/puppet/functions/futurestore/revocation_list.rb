# frozen_string_literal: true

require 'openssl'
require 'set'

# Fetches the current revocation list from Puppet's CA. The agent's own copy can be stale: Puppet 7 never refreshes it.
Puppet::Functions.create_function(:'futurestore::revocation_list') do
  # @param present The file that an earlier Puppet run wrote. It is kept while the CA is down, so that revoked nodes stay locked out.
  # @param complete The content of the CA's own file, if the catalog was compiled there.
  dispatch :revocation_list do
    optional_param 'String', :present
    optional_param 'Optional[String]', :complete
    return_type 'String'
  end

  # With enable-infra-crl the CA serves only a part of its list. So a list that revokes all of that and more is preferred.
  def revocation_list(present = nil, complete = nil)
    earlier = File.read(present) if present && File.size?(present)
    [complete, earlier].compact.reduce(fetch(earlier ? present : Puppet[:hostcrl])) do |best, other|
      revoked(other) > revoked(best) ? other : best
    end
  end

  private

  def fetch(fallback)
    Puppet.runtime[:http].create_session.route_to(:ca).get_certificate_revocation_list.last
  rescue Puppet::HTTP::HTTPError, Puppet::SSL::SSLError => e
    Puppet.warning("Futurestore: cannot fetch the revocation list from the CA, using #{fallback}: #{e.message}")
    File.read(fallback)
  end

  # Skips lists that expire within a day, and those of other authorities: a compiler may once have been a CA of its own.
  def revoked(text)
    keys = blocks(File.read(Puppet[:localcacert]), 'CERTIFICATE').map { |pem| OpenSSL::X509::Certificate.new(pem).public_key }
    lists = blocks(text, 'X509 CRL').map { |pem| OpenSSL::X509::CRL.new(pem) }
    valid = lists.select { |list| list.next_update.to_i > Time.now.to_i + 86_400 && keys.any? { |key| signed?(list, key) } }
    valid.flat_map { |list| list.revoked.map { |entry| [list.issuer.to_s, entry.serial.to_i] } }.to_set
  rescue OpenSSL::X509::CRLError
    Set.new
  end

  def signed?(list, key)
    list.verify(key)
  rescue OpenSSL::X509::CRLError
    false
  end

  def blocks(text, label)
    text.scan(/-----BEGIN #{label}-----.*?-----END #{label}-----/m)
  end
end
