# Runs the module's code that must give the same results in Ruby and in a Puppet server's JRuby. It reads JSON and prints JSON.
# Puppet itself is not loaded, which would take JRuby half a minute.
require 'json'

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
  question = PuppetX::Futurestore::Question.query('nodes {}', [])
  question.answered(200, answer['body'].b)
  question.digest(answer['id'], answer['secret'])
end
labels = request['filters'].map { |filter| PuppetX::Futurestore::Question.collection('Member', filter).label } +
         request['stacks'].map { |stack| PuppetX::Futurestore::Question.query('nodes {}', stack).label }
tokens = PuppetX::Futurestore::PlaceholderTokens.new
placeholders = %w[word ipv4 ipv6].to_h { |type| [type, Array.new(200) { tokens.make(type) }] }
pieces = tokens.split("é250.#{placeholders.values.map(&:last).join(':')}0")
accepted = placeholders.keys.to_h do |type|
  [type, request['values'].select { |value| PuppetX::Futurestore::PlaceholderType.fits?(type, value) }]
end
puts JSON.generate(placeholders: placeholders, pieces: pieces, accepted: accepted, keySets: key_sets, digests: digests, labels: labels)
