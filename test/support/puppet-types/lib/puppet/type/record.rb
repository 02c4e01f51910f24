# frozen_string_literal: true

Puppet::Type.newtype(:record) do
  @doc = 'A line in a file that is prefetched, as for host and cron.'
  ensurable
  newparam(:name, namevar: true)
  newproperty(:value)
  newproperty(:target)
end
