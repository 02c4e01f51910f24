# frozen_string_literal: true

require 'json'
require 'puppet'
require 'tmpdir'

# A node on which the real Puppet applies real catalogs with the real module, many times in one process. The relay and all effects on
# the machine are simulated. The node checks the promises of turns as things happen.
class SimulatedNode
  class << self
    attr_accessor :current

    # @param modulepath [Array<String>] more directories with modules
    def boot(modulepath = [])
      Dir.mktmpdir do |home|
        Dir.mkdir("#{home}/modules")
        File.symlink(File.expand_path('../../../../puppet', __dir__), "#{home}/modules/futurestore")
        File.write("#{home}/futurestore.yaml", "socket: #{home}/none.sock\nrelay_patience: 1ms\npublish_run: false\n")
        Puppet.initialize_settings(%W[--confdir #{home} --vardir #{home} --codedir #{home} --statedir #{home} --certname node])
        require "#{home}/modules/futurestore/lib/puppet_x/futurestore/hooks"
        PuppetX::Futurestore::Relay.prepend(Relay)
        Puppet::Transaction::ResourceHarness.prepend(Harness)
        Puppet::Util::Log.close_all
        Puppet::Util::Log.newdestination(Puppet::Test::LogCollector.new(LOG))
        environment = Puppet::Node::Environment.create(:production, ["#{home}/modules", *modulepath])
        Puppet.override(current_environment: environment, environments: Puppet::Environments::Static.new(environment)) do
          provide_services
          yield
        end
      end
    end

    def provide_services
      Puppet::Type.type(:service).provide(:simulated) do
        define_method(:status) { SimulatedNode.current.stopped.include?(resource.ref) ? :stopped : :running }
        define_method(:enabled?) { resource[:enable] }
        %i[start restart].each { |name| define_method(name) { SimulatedNode.current.send(name, resource.ref) } }
        %i[stop enable disable].each { |name| define_method(name) { nil } }
      end
    end

    def compile(manifest, facts = {})
      Puppet[:code] = manifest
      # An environment keeps the parsed manifest.
      environment = Puppet::Node::Environment.create(:production, Puppet.lookup(:current_environment).modulepath)
      node = Puppet::Node.new('node', environment: environment)
      node.fact_merge(Puppet::Node::Facts.new('node', facts.dup))
      Puppet.override(environments: Puppet::Environments::Static.new(environment)) { Puppet::Parser::Compiler.compile(node).filter(&:virtual?) }
    end
  end

  LOG = []

  module Relay
    def request(message, _timeout_ms)
      SimulatedNode.current.answer(message.path, JSON.parse(message.body || '{}'))
    end
  end

  module Harness
    def evaluate(resource)
      return super if %i[service whit futurestore_turn schedule].include?(resource.type)

      SimulatedNode.current.evaluate(resource)
    end
  end

  # @return [Array<String>] promises that were broken
  attr_reader :violations
  # @return [Hash{String => Integer}] how often each thing has happened
  attr_reader :counts
  # @return [Array<String>] the resources that the next run changes, the services that are down, and those with old settings
  attr_reader :changes, :stopped, :stale

  # @param guards [Hash{String => Array<String>}] the turns of each guarded service
  # @param checks [Hash{String => String}] the check of each turn that has one
  # @param readers [Hash{String => Array<String>}] the services that must be restarted after a change of each resource
  def initialize(guards:, checks:, readers: {})
    @guards = guards
    @checks = checks
    @readers = readers
    @changes, @stopped, @stale, @violations = Array.new(4) { [] }
    @counts = Hash.new(0)
    # name => :held or :kept
    @turns = {}
    # name => services that were restarted in the turn, and are not known to be healthy
    @unproven = Hash.new { |all, name| all[name] = [] }
    @broken = []
    SimulatedNode.current = self
    FileUtils.rm_f(PuppetX::Futurestore::Restarts.file)
    Puppet::Util::Storage.clear
    FileUtils.rm_f(Puppet[:statefile])
  end

  def idle?
    @turns.empty?
  end

  # @param faults [Hash] tags, skip_tags, noop, ignoreschedules; failing: references; interrupted: a reference; taken: turns of other
  #   nodes; waits: how often the relay says "waiting" first; relay_gone
  # @return [Array<String>] the log
  def apply(compiled, faults = {})
    LOG.clear
    @faults = { failing: [], taken: [], waits: 0, ignoreschedules: true }.merge(faults)
    @grants = {}
    @worked = false
    Puppet[:tags], Puppet[:skip_tags], Puppet[:noop] = @faults[:tags].to_s, @faults[:skip_tags].to_s, @faults[:noop] == true
    catalog = compiled.to_ral
    catalog.finalize
    catalog.resources.each { |resource| simulate(resource) }
    begin
      Puppet::Configurer.new.apply_catalog(catalog, { ignoreschedules: @faults[:ignoreschedules], report: Puppet::Transaction::Report.new })
    rescue Interrupt
      @counts['interrupted'] += 1
    end
    @violations << "the run has ended and still holds #{@turns.key(:held)}" if @turns.value?(:held)
    LOG.map { |line| "#{line.source}: #{line.message}" }
  end

  def answer(path, body)
    raise PuppetX::Futurestore::RelayUnreachable, 'the relay is gone' if @faults[:relay_gone]

    case path
    when '/v1/status' then { 'connected' => true }
    when '/v1/available' then { 'available' => [0] }
    when '/v1/turn' then send(body['action'], body['turn'])
    else raise "the simulated relay has no #{path}"
    end
  end

  def evaluate(resource)
    status = Puppet::Resource::Status.new(resource)
    if resource.type != :exec && @faults[:failing].include?(resource.ref)
      status.fail_with_event('broken on purpose')
    elsif @changes.include?(resource.ref)
      status << resource.event(name: :changed, status: resource.noop? ? 'noop' : 'success', property: 'ensure')
      @stale |= @readers.fetch(@changes.delete(resource.ref), []) unless resource.noop?
      @worked ||= @turns.value?(:held)
    end
    status
  end

  private

  def status(name)
    { 'state' => @turns[name] == :kept ? 'kept' : 'free' }
  end

  def acquire(name)
    if !@turns[name] && (@faults[:taken].include?(name) || (@faults[:waits] -= 1) >= 0)
      @counts['waited'] += 1
      return { 'state' => 'waiting', 'awaited' => "nodes/node/turns/#{name}/granted", 'why' => 'another node has the turn' }
    end
    @grants[name] ||= @turns[name] ? 'kept' : 'new'
    @counts["#{@grants[name]} grant"] += 1
    @turns[name] = :held
    { 'state' => 'held', 'grant' => @grants[name], 'owes' => "nodes/node/turns/#{name}/at_work" }
  end

  def release(name)
    @violations << "#{name} was released, but not held" unless @turns[name] == :held
    give_back(name)
  end

  def keep(name)
    @counts['kept'] += 1
    @violations << "#{name} was kept, although no work was started" if @grants[name] != 'kept' && !@worked
    @turns[name] = :kept
  end

  def leave(name)
    return {} unless @turns[name] == :held
    return @turns[name] = :kept if @grants[name] == 'kept'

    give_back(name)
  end

  def give_back(name)
    @violations << "#{name} was given back while #{@unproven[name].join(', ')} may be broken" if @unproven[name].any?
    @turns.delete(name)
  end

  # Nothing may reach this machine.
  def simulate(resource)
    node = self
    %i[generate eval_generate].each { |name| resource.define_singleton_method(name) { [] } }
    resource.define_singleton_method(:suitable?) { true }
    return resource.provider = :simulated if resource.type == :service

    resource.provider&.class&.define_singleton_method(:prefetch) { |_| nil }
    resource.define_singleton_method(:refresh) { node.send(:run, ref) } if resource.respond_to?(:refresh) && resource.type != :futurestore_turn
  end

  def run(reference)
    @worked = true
    raise Interrupt if @faults[:interrupted] == reference
    raise Puppet::Error, 'broken on purpose' if @faults[:failing].include?(reference)

    @checks.each { |name, check| @unproven[name] &= @broken if check == reference }
  end

  def start(service)
    @counts['started'] += 1
    @stopped.delete(service)
    healthy(service)
  end

  def restart(service)
    turns = @guards.fetch(service, [])
    @counts[turns.any? ? 'guarded restart' : 'other restart'] += 1
    turns.each do |name|
      @violations << "#{service} was restarted without the turn of #{name}" unless @turns[name] == :held
      @unproven[name] |= [service]
    end
    # An interrupted restart is for the check to judge. After a failed one, the service may look healthy with its old settings.
    @broken |= [service] if @faults[:failing].include?(service)
    # Puppet does not repeat a failed restart. The module does so only in a turn.
    @stale.delete(service) if turns.empty? && @faults[:failing].include?(service)
    run(service)
    healthy(service)
  end

  def healthy(service)
    @worked = true
    [@stale, @broken].each { |list| list.delete(service) }
    @unproven.each { |name, services| services.delete(service) unless @checks[name] }
  end
end
