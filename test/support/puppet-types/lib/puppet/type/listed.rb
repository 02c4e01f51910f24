# frozen_string_literal: true

Puppet::Type.newtype(:listed) do
  @doc = 'Writes a list to a file. Its other parameters name execs to which it has automatic relationships.'
  newparam(:path, namevar: true)
  newparam(:follows)
  newparam(:notifies)
  newproperty(:lines, array_matching: :all) do
    def retrieve
      []
    end

    def sync
      File.write(resource[:path], should.join(','))
      nil
    end
  end
  autosubscribe(:exec) { self[:follows] }
  autonotify(:exec) { self[:notifies] }

  def refresh
    File.write(self[:path], ' refreshed', mode: 'a')
  end
end
