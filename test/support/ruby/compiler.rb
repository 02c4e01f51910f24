# Compiles catalogs as one JRuby instance of a Puppet server does, without the cost of a JVM: one JSON request for each line of standard
# input, and one JSON line as its result. PuppetDB's terminus is real, but its HTTP responses come from the request.
require 'json'
require 'puppet'

directory = ARGV.fetch(0)
places = %w[conf code var log run ssl].flat_map { |kind| ["--#{kind}dir", directory] }
Puppet.initialize_settings([*places, '--certname', 'puppet', '--basemodulepath', "#{directory}/modules", '--storeconfigs'])
Puppet[:log_level] = 'warning'

class CannedPuppetDb
  Response = Struct.new(:code, :body, :reason) do
    def success? = code == 200
    def [](_header) = nil
  end

  # @param responses [Hash] by 'collection' and 'query': a list of [status, body], whose last one repeats
  def initialize(responses)
    @responses = responses
  end

  def get(*, **) = respond('collection')
  def post(*, **) = respond('query')

  def respond(kind)
    list = @responses.fetch(kind, [[200, '[]']])
    status, body = list.size > 1 ? list.shift : list.first
    raise Errno::ECONNREFUSED if status.zero?

    Response.new(status, body, 'canned')
  end
end

def compile(request)
  environment = Puppet.lookup(:environments).get!(request['environment'])
  node = Puppet::Node.new(request['node'], environment: environment, classes: request['classes'])
  node.fact_merge(Puppet::Node::Facts.new(node.name, request['facts']))
  trusted = Puppet::Context::TrustedInformation.new('remote', request['requester'] || node.name, request['extensions'] || {})
  node.trusted_data = trusted.to_h
  Puppet.override(trusted_information: trusted, rich_data: true) { { catalog: Puppet::Parser::Compiler.compile(node).to_data_hash } }
rescue Puppet::Error => e
  { error: e.message }
end

parsed = []
Puppet::Pops::Parser::Parser.prepend(Module.new { define_method(:parse_file) { |file| super(file).tap { parsed << File.basename(file) } } })
logs = []
Puppet::Util::Log.newdestination(Puppet::Test::LogCollector.new(logs))
$stdout.sync = true
$stdin.set_encoding('UTF-8').each_line do |line|
  request = JSON.parse(line)
  Puppet.runtime[:http] = CannedPuppetDb.new(request['puppetDb'] || {})
  result = compile(request)
  drafts = Thread.list.select { |thread| thread.name == 'futurestore-draft' }
  drafts.each(&:join) unless request['leaveDraft']
  puts JSON.generate(result.merge(parsed: parsed, unsaved: drafts.count(&:alive?), warnings: logs.map(&:message).grep(/\AFuturestore/)))
  [logs, parsed].each(&:clear)
end
