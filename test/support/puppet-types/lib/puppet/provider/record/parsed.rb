# frozen_string_literal: true

require 'puppet/provider/parsedfile'

Puppet::Type.type(:record).provide(:parsed, parent: Puppet::Provider::ParsedFile, default_target: File::NULL, filetype: :flat) do
  record_line :parsed, fields: %w[name value]

  def self.header
    ''
  end
end
