# frozen_string_literal: true

# Returns the complete revocation list if the catalog is compiled on Puppet's CA. With enable-infra-crl, the list that the CA serves to
# agents omits ordinary nodes.
Puppet::Functions.create_function(:'futurestore::ca_revocation_list') do
  dispatch :ca_revocation_list do
    return_type 'Optional[String]'
  end

  def ca_revocation_list
    File.read(Puppet[:cacrl], encoding: 'UTF-8') if File.readable?(Puppet[:cacrl])
  end
end
