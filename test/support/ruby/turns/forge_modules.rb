# frozen_string_literal: true

# ruby forge_modules.rb DIRECTORY MODULE…: guards the service of each real module with one line, and changes each resource of its
# catalog alone: with a free turn, and under --tags while another node has it. Prints the result as JSON.
require_relative 'simulated_node'

def play(name, facts)
  catalog = SimulatedNode.compile(<<~PUPPET, facts)
    Service { provider => simulated }
    include #{name}
    exec { 'healthy': command => '/bin/true', refreshonly => true }
    futurestore_turn { 'cluster': guards => Service['#{name}'], until => Exec['healthy'], timeout => '30ms' }
  PUPPET
  reference = catalog.resource(:service, name).ref
  node = SimulatedNode.new(guards: { reference => ['cluster'] }, checks: { 'cluster' => 'Exec[healthy]' })
  restarts = lambda do |changed, faults|
    before = node.counts['guarded restart']
    node.changes.replace(changed)
    node.apply(catalog, faults)
    node.counts['guarded restart'] - before
  end
  causes = catalog.resources.select { |one| %w[File Package Concat_file].include?(one.type) }.map(&:ref).select do |changed|
    next false if restarts.call([changed], {}).zero?

    seen = [restarts.call([changed], { tags: name, taken: ['cluster'] }), restarts.call([], { tags: name }), node.idle?]
    node.violations << "#{changed} under --tags: #{seen}" unless seen == [0, 1, true]
    true
  end
  { causes: causes, violations: node.violations.uniq }
end

SimulatedNode.boot([ARGV.shift]) do
  facts = Puppet::Node::Facts.indirection.find('node').values
  puts JSON.generate(ARGV.to_h { |name| [name, play(name, facts)] })
end
