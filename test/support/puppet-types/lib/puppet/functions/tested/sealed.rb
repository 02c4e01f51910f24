# frozen_string_literal: true

# As functions that look up a host's credentials in a vault.
Puppet::Functions.create_function(:'tested::sealed') do
  def sealed(host)
    Puppet::Pops::Types::PSensitiveType::Sensitive.new("tr0ub4dor@#{host}")
  end
end
