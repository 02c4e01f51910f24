# frozen_string_literal: true

# parameters.rb MODULES RESULT.json
# Asks Puppet for all resource types and their parameters, and writes a case for each parameter, with a value that the type accepts.
require 'json'
require 'puppet'
require 'yaml'

class ParameterCases
  TABLE = YAML.safe_load(File.read(File.join(__dir__, 'types.yaml')), aliases: true)

  def initialize
    @cases = []
    @untested = []
  end

  def to_h
    { cases: @cases, untested: @untested }
  end

  def add_type(type)
    return if type.name.start_with?('futurestore') || TABLE['omitted'].include?(type.name.to_s)

    entry = TABLE['types'].fetch(type.name.to_s) { abort "types.yaml has no entry for the type #{type.name}: add one" }
    # Older releases of a module lack some parameters.
    entry = entry.merge('base' => entry['base'].select { |name, _| type.valid_parameter?(name.to_sym) })
    @plain = build(type, entry, entry['base'])
    names = (type.allattrs - Puppet::Type.metaparams).map(&:to_s) + entry.fetch('metaparameters', [])
    names.uniq.each { |name| add_parameter(type, entry, name) }
    add(type, entry, "#{type.name} without a future", entry['base'], nil)
  end

  private

  def add_parameter(type, entry, name)
    extras = entry.fetch('with', {}).select { |pattern, _| name.match?(/\A(#{pattern})\z/) }.values
    others = entry['base'].merge(*extras).compact
    value = candidates(type, entry, others, name).find { |one| accepts?(type, entry, others.merge(name => one), name) }
    return @untested << "#{type.name}.#{name}" if value.nil?

    add(type, entry, "#{Puppet::Type.metaparam?(name) ? 'metaparameter' : type.name}.#{name}", others.merge(name => :value), value)
    return unless value.is_a?(Array)

    add(type, entry, "#{type.name}.#{name} (one member)", others.merge(name => [*value[0..-2], :value]), value.last)
  end

  def candidates(type, entry, others, name)
    given = entry.fetch('values', {}).select { |pattern, _| name.match?(/\A(#{pattern})\z/) }.values
    return given.compact unless given.empty?
    # Only the tested parameter may contain the word that is tried as a secret.
    return JSON.parse(JSON.generate([others[name]]).gsub('plum', 'tangerine')) if others.key?(name)
    return [@plain.provider&.class&.name&.to_s].compact if name == 'provider'

    declared = type.respond_to?(:type_definition) ? type.type_definition.attributes[name.to_sym][:type].to_s.scan(/'(.+?)'/).flatten : []
    keywords = type.attrclass(name.to_sym).value_collection.values.map(&:to_s).map { |word| { 'true' => true, 'false' => false }.fetch(word, word) }
    # A value that equals the default would hide that the parameter is ignored.
    default = Array(@plain.parameter(name.to_sym)&.value).join
    (declared + keywords + TABLE['values']).partition { |one| one.to_s != default }.flatten(1)
  end

  # Puppet drops a parameter that the provider does not support.
  def accepts?(type, entry, parameters, name)
    resource = build(type, entry, parameters)
    resource.validate_resource if resource.respond_to?(:validate_resource)
    !resource.parameter(name.to_sym).nil?
  rescue StandardError
    false
  end

  def build(type, entry, parameters)
    resource = Puppet::Resource.new(type.name, expand(entry.fetch('title', '$id')), parameters: expand(parameters))
    resource.catalog = Puppet::Resource::Catalog.new
    type.new(resource)
  end

  def add(type, entry, name, parameters, value)
    title = entry.fetch('title', '$id')
    body = parameters.map { |parameter, one| "#{parameter} => #{source(one)}" }.join(', ')
    @cases << expand({ id: '$id', name: name, value: value, code: "#{type.name} { '#{title}': #{body} } #{entry['beside']}",
                       before: entry.fetch('before', "#{type.name.capitalize}['#{title}']"), files: entry.fetch('files', {}) }.compact)
  end

  def source(value)
    return '$value' if value == :value

    value.is_a?(Array) ? "[#{value.map { |one| source(one) }.join(', ')}]" : value.inspect
  end

  def expand(data)
    JSON.parse(JSON.generate([data]).gsub('$dir', '/srv/$id').gsub('$id', "case#{1000 + @cases.size}")).first
  end
end

Puppet.initialize_settings([])
$LOAD_PATH.concat(Dir["#{ARGV[0]}/*/lib"])
environment = Puppet::Node::Environment.create(:production, [ARGV[0]])
Puppet.override(current_environment: environment, environments: Puppet::Environments::Static.new(environment)) do
  cases = ParameterCases.new
  own = File.dirname(Puppet::Type.method(:newparam).source_location.first)
  names = Dir["#{own}/type/*.rb", "#{ARGV[0]}/*/lib/puppet/type/*.rb"].map { |file| File.basename(file, '.rb') }
  names.sort.each { |name| cases.add_type(Puppet::Type.type(name)) }
  File.write(ARGV[1], JSON.generate(cases.to_h))
end
