# frozen_string_literal: true

require 'puppet/resource_api'

Puppet::ResourceApi.register_type(
  name: 'typed', docs: 'Writes a word in upper case, with the Resource API.', features: ['canonicalize'],
  attributes: { name: { type: 'String', desc: 'The path.', behaviour: :namevar }, word: { type: 'String', desc: 'The content.' } }
)
