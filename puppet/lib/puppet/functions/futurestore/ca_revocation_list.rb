# frozen_string_literal: true

# The complete revocation list, if the catalog is compiled on Puppet's CA. With enable-infra-crl, the CA gives agents a list without
# ordinary nodes.
Puppet::Functions.create_function(:'futurestore::ca_revocation_list') do
  dispatch :ca_revocation_list do
    return_type 'Optional[String]'
  end

  def ca_revocation_list
    File.read(Puppet[:cacrl], encoding: 'UTF-8') if File.readable?(Puppet[:cacrl])
  end
end
