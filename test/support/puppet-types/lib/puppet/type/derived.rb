# frozen_string_literal: true

Puppet::Type.newtype(:derived) do
  @doc = 'Computes its title from its name, as sshkey does, and logs the name.'
  newparam(:name, namevar: true)

  def title
    self[:name]
  end

  def retrieve
    super.tap { notice("is named #{title}") }
  end
end
