# Runs the module's code that must give the same results in Ruby and in a Puppet server's JRuby. It reads JSON and prints JSON.
# Puppet itself is not loaded, which would take JRuby half a minute.
require 'digest'
require 'erb'
require 'json'
require 'rubygems'

module Puppet
  class Error < RuntimeError; end
  class ParseError < Error; end

  module Functions
    class Function
      def self.dispatch(*); end
    end

    def self.create_function(*, &body)
      Function.class_eval(&body)
    end
  end

  module Pops
    module Types
      module PSensitiveType; Sensitive = Struct.new(:unwrap); end
      module PBinaryType; Binary = Class.new; end

      module TypeFactory
        def self.deferred
          Struct.new(:implementation_class).new(Class.new)
        end
      end
    end
  end
end

def require(name)
  name == 'puppet' ? false : super
end

require_relative '../../../puppet/lib/puppet/functions/futurestore/console_policies'
require_relative '../../../puppet/lib/puppet_x/futurestore/question'
require_relative '../../../puppet/lib/puppet_x/futurestore/placeholders'

request = JSON.parse($stdin.read.force_encoding('UTF-8'))
key_sets = request['keys'].map do |pem|
  Puppet::Functions::Function.new.console_policies({ 'key' => pem, 'roles' => {} }, []).dig('realms', 'console', 'jwt', 'keys')
rescue Puppet::ParseError
  nil
end
digests = request['answers'].map do |answer|
  question = PuppetX::Futurestore::Question.query(answer['query'], [])
  question.answered(200, answer['body'].b)
  question.digests(answer['id'], answer['secret'])
end
labels = request['filters'].map { |filter| PuppetX::Futurestore::Question.collection('Member', filter).label } +
         request['stacks'].map { |stack| PuppetX::Futurestore::Question.query('nodes {}', stack).label }
tokens = PuppetX::Futurestore::PlaceholderTokens.new
placeholders = %w[word host token ipv4 ipv6].to_h { |type| [type, Array.new(200) { tokens.make(type) }] }
pieces = tokens.split("é250.#{placeholders.values.map(&:last).join(':')}0")
word, host, token, v4, v6 = placeholders.values.map(&:last)
octets = v4.split('.')
changed = [word[0, 8], word[0, 15], word[-8, 8].upcase, *host.split('.'), host.downcase, token.delete('='), "#{octets[0, 3].join('.')}.1",
           "#{octets.reverse.join('.')}.in-addr.arpa", "#{v6[0, 18]}::/64", "fe80::#{v6[-19, 19]}", v6.delete(':').reverse.chars.join('.')]
unnoticed = changed.select { |text| tokens.split("é #{text}").size == 1 }
mistaken = [*request['ordinary'], "10.#{octets[0, 3].join('.')}"].select { |text| tokens.split(text).size > 1 }
accepted = placeholders.keys.to_h do |type|
  [type, request['values'].select { |value| PuppetX::Futurestore::PlaceholderType.fits?(type, value) }]
end
computations = PuppetX::Futurestore::PlaceholderComputations.new(Struct.new(:resources).new([]), tokens)
observed = [[v4, false], [v6, false], [token, true]].map do |placeholder, effect|
  calls = []
  result = computations.function('hash()', [{ 'users' => [{ 'login' => "#{'é' * 200} #{placeholder}" }] }]) do |arguments|
    computations.note_effect if effect
    calls << arguments.dig(0, 'users', 0, 'login').split.last
    "plain_words #{Digest::SHA256.hexdigest(calls.last)}"
  end
  { repeatedWith: calls.drop(1), computed: result.split.map { |text| !computations.source_of(text).nil? } }
end
wrapper = Class.new do
  prepend PuppetX::Futurestore::PlaceholderEffects::Backticks

  def render(source, value, scope)
    @value = value
    ERB.new(source).result(binding)
  end
end
scope = Class.new do
  define_method(:to_hash) { { 'value' => host } }

  # Puppet loads a legacy function at its first call.
  def method_missing(name, *arguments)
    self.class.define_method(name) { |values| Digest::SHA1.hexdigest(values.first) }
    send(name, *arguments)
  end

  def respond_to_missing?(*)
    false
  end
end.new
codes = <<~'ERB'.lines(chomp: true)
  `echo #{@value} | sha256sum`
  `true` + Digest::SHA384.base64digest(@value)
  `true` + scope.function_sha1(['salt' + @value])
  %x(echo other | sha256sum)
  "`#{Digest::MD5.hexdigest('other')}`"
ERB
templates = codes.map do |code|
  warnings = 0
  checks = PuppetX::Futurestore::PlaceholderComputations.new(Struct.new(:resources).new([]), tokens) { warnings += 1 }
  PuppetX::Futurestore::PlaceholderComputations.define_singleton_method(:of_compilation) { checks }
  source = "<%= Digest && @value %> <%= #{code} %>"
  result = checks.template('a template', source, scope) { wrapper.new.render(source, host, scope) }
  { isRefused: !checks.source_of(result).nil?, warnings: warnings }
end
puts JSON.generate(observed: observed, templates: templates,
                   placeholders: placeholders, pieces: pieces, unnoticed: unnoticed, mistaken: mistaken, accepted: accepted,
                   keySets: key_sets, digests: digests, labels: labels)
