# frozen_string_literal: true

# Writes a file through a catalog of its own, as the provider of puppetlabs/transition does.
Puppet::Type.newtype(:applying) do
  newparam(:name)

  newproperty(:text) do
    def retrieve
      File.exist?(resource[:name]) ? File.read(resource[:name]) : :absent
    end

    def sync
      Puppet::Resource.indirection.save(Puppet::Resource.new('file', resource[:name], parameters: { content: should }))
      nil
    end
  end
end
