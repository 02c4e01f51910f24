# frozen_string_literal: true

# Behaves like the type of puppetlabs-reboot, but instead of calling `shutdown` when Puppet exits, it adds a line to the file `log`.
Puppet::Type.newtype(:reboot) do
  newparam(:name, namevar: true)
  newparam(:log)
  newparam(:when) { defaultto 'refreshed' }
  newparam(:apply) { defaultto 'immediately' }

  def refresh
    return unless self[:when] == 'refreshed'

    Puppet::Application.stop! unless self[:apply] == 'finished'
    pid = Process.pid
    at_exit { File.write(self[:log], "reboot\n", mode: 'a') if Process.pid == pid }
  end
end
