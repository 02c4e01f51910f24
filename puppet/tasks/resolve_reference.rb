#!/usr/bin/env ruby
# frozen_string_literal: true

# Bolt's inventory plugin. It runs on the operator's machine.
require 'json'
require 'open3'

def fail_with(message)
  puts({ _error: { kind: 'futurestore/inventory', msg: message } }.to_json)
  exit 1
end

given = JSON.parse($stdin.read.force_encoding('UTF-8')).compact
command = given.fetch('command', 'futurestore')
list = given.fetch('list', 'targets')
arguments = %w[bolt inventory]
arguments += ['--groups', "--prefix=#{given['prefix']}"] if list == 'groups'
{ 'profile' => '--profile', 'token_file' => '--token-file' }.each do |name, option|
  arguments += [option, File.expand_path(given[name], given['_boltdir'])] if given.key?(name)
end

begin
  stdout, stderr, status = Open3.capture3(command, *arguments, '--', *given['nodes'])
rescue SystemCallError => e
  fail_with("cannot run #{command}: #{e.message}. Install Futurestore here, or set the plugin's parameter command")
end
fail_with(stderr.force_encoding('UTF-8').scrub.strip) unless status.success?
puts({ value: JSON.parse(stdout.force_encoding('UTF-8')).fetch(list) }.to_json)
