# frozen_string_literal: true

# ruby generated_catalogs.rb FIRST_SEED COUNT [EVENT...]: applies random catalogs with turns under random faults, and prints the result as JSON.
require_relative 'simulated_node'

# One random manifest, and what its author expects of it.
class GeneratedCatalog
  STYLES = %i[guards guards guards_class arrow arrow_class wrapper chain].freeze

  attr_reader :guards, :checks, :readers, :services, :turns

  def initialize(random)
    @random = random
    @guards = Hash.new { |all, service| all[service] = [] }
    @checks = {}
    @readers = {}
    @lines = []
    @services = Array.new(random.rand(1..3)) { |number| service("s#{number}") }
    @turns = Array.new(random.rand(1..2)) { |number| turn("t#{number}") }
    @services.each_cons(2) { |one, next_one| @lines << "Service[#{one}] #{pick('->', '~>')} Service[#{next_one}]" if chance(0.3) }
  end

  def manifest
    ["Service { provider => simulated, ensure => running }\nExec { command => '/bin/true', refreshonly => true }",
     'schedule { daily_once: period => daily }', *@lines.shuffle(random: @random)].join("\n")
  end

  # What a run can go wrong with.
  def faults
    breakable = @services.flat_map { |name| ["Service[#{name}]", "Notify[before_#{name}]"] } + @checks.values
    tags = @services + @turns + %w[service notify exec futurestore_turn]
    { failing: breakable.select { chance(0.12) }, taken: @turns.select { chance(0.15) }, waits: pick(0, 0, 2),
      interrupted: (pick(*breakable) if chance(0.15)), tags: (tags.sample(3, random: @random).join(',') if chance(0.25)),
      skip_tags: (pick(*tags) if chance(0.15)), noop: chance(0.05), relay_gone: chance(0.04), ignoreschedules: chance(0.5) }
  end

  def chance(share)
    @random.rand < share
  end

  private

  def pick(*choices)
    choices.sample(random: @random)
  end

  # As in a module from the Forge, the arrows are inside.
  def service(name)
    @readers["Notify[inner_#{name}]"] = @readers["Notify[outer_#{name}]"] = ["Service[#{name}]"]
    @lines << <<~PUPPET
      class #{name}::config { notify { 'inner_#{name}': } }
      class #{name}::service { service { '#{name}': #{'schedule => daily_once' if chance(0.2)} } }
      class #{name} {
        contain #{name}::config, #{name}::service
        #{pick("Class[#{name}::config]", "Notify['inner_#{name}']")} ~> #{pick("Class[#{name}::service]", "Service[#{name}]")}
      }
      include #{name}
      notify { 'before_#{name}': before => Service[#{name}] }
      notify { 'outer_#{name}': notify => #{pick("Service[#{name}]", "Class[#{name}]")} }
    PUPPET
    name
  end

  def turn(name)
    guarded = @services.sample(@random.rand(1..2), random: @random)
    guarded.each { |one| @guards["Service[#{one}]"] << name }
    style = pick(*STYLES)
    targets = "[#{guarded.map { |one| style.end_with?('class') ? "Class[#{one}]" : "Service[#{one}]" }.join(', ')}]"
    parameters = "timeout => '30ms', tag => #{name}, #{check(name)}"
    @readers["Notify[for_#{name}]"] = guarded.map { |one| "Service[#{one}]" } unless style.start_with?('guards')
    source = "notify { 'for_#{name}': }"
    @lines << case style
              when :guards, :guards_class then "futurestore_turn { #{name}: guards => #{targets}, #{parameters} }"
              when :wrapper then "define wrap_#{name} { futurestore_turn { $title: #{parameters} } }\n#{source} ~> wrap_#{name} { #{name}: } ~> #{targets}"
              when :chain then "#{source} ~> futurestore_turn { #{name}: #{parameters} } ~> exec { 'reload_#{name}': } ~> #{targets}"
              else "#{source} ~> futurestore_turn { #{name}: #{parameters} } ~> #{targets}"
              end
    name
  end

  def check(turn)
    return if chance(0.3)

    @checks[turn] = "Exec[check_#{turn}]"
    exec = "exec { 'check_#{turn}': }"
    in_class = chance(0.3)
    @lines << (in_class ? "class check_#{turn} { #{exec} notify { 'script_#{turn}': } }\ninclude check_#{turn}" : exec)
    "until => #{in_class ? 'Class' : 'Exec'}['check_#{turn}']"
  end
end

def play(seed, counts)
  plan = GeneratedCatalog.new(Random.new(seed))
  trace = [plan.manifest]
  catalog = SimulatedNode.compile(trace.first)
  node = SimulatedNode.new(guards: plan.guards, checks: plan.checks, readers: plan.readers)
  apply = lambda do |faults|
    trace << "--- changes #{node.changes}, stopped #{node.stopped}, #{faults.select { |_, value| value }}"
    trace.concat(node.apply(catalog, faults))
  end
  4.times do
    node.changes.concat(plan.readers.keys.select { plan.chance(0.3) }).uniq!
    node.stopped.concat(plan.services.select { plan.chance(0.08) }.map { |name| "Service[#{name}]" }).uniq!
    apply.call(plan.faults)
  end
  apply.call({})
  node.violations << "the restart of #{node.stale.join(', ')} was lost" if node.stale.any?
  node.violations << 'a turn is still kept after a run without faults' unless node.idle?
  before = node.counts.dup
  apply.call({})
  node.violations << 'a run without changes took a turn or restarted something' if node.counts != before
  counts.merge!(node.counts) { |_, all, more| all + more }
  "seed #{seed}: #{node.violations.uniq.join('; ')}\n#{trace.join("\n")}" if node.violations.any?
end

SimulatedNode.boot do
  first, count = ARGV.shift(2).map { |text| Integer(text) }
  counts = {}
  # The other arguments are events that must occur. A rare one can take more catalogs.
  seeds = (first...first + (10 * count)).lazy.take_while { |seed| seed < first + count || (ARGV - counts.keys).any? }
  failures = seeds.filter_map { |seed| play(seed, counts) }.to_a
  puts JSON.generate(failed: failures.map { |trace| trace.lines.first }, shortest: failures.min_by(&:size), counts: counts)
end
