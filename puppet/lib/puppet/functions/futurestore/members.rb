# frozen_string_literal: true

# Returns the servers' numbers by certname. Certnames are lowercase: Puppet's `in` ignores case, but hash keys and the servers do not.
# @api private
Puppet::Functions.create_function(:'futurestore::members') do
  # @param servers `futurestore::servers`
  def members(servers)
    numbered = servers.is_a?(Hash) ? servers.to_a : servers.zip(1..servers.size)
    names = numbered.map { |name, _| name.downcase }
    repeated = names.select { |name| names.count(name) > 1 }.uniq
    raise Puppet::ParseError, "futurestore::servers lists #{repeated.join(' and ')} twice: list each server once" if repeated.any?

    names.zip(numbered.map(&:last)).to_h
  end
end
