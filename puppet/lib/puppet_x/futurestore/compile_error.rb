# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Summarizes why a compilation has failed, for viewers of reruns. A message can quote any value, so only the parts of it that are
    # known to hold names are kept.
    module CompileError
      REFERENCE = /[A-Z][\w:]*\[[^\]\n]{1,200}\]/.freeze
      SAFE_PARTS = [
        /A duplicate resource was found while collecting exported resources, with the type and title #{REFERENCE}/,
        /Duplicate declaration: #{REFERENCE} is already declared/,
        /Could not find resource '#{REFERENCE}'/,
        /#{REFERENCE}:\s+(?:has no parameter named|expects a value for parameter) '\w+'/,
        /#{REFERENCE}:\s+parameter '\w+' expects/,
        /no parameter named '\w+'/,
        /(?:Unknown (?:resource type|function|variable):|Could not find class|Invalid resource type) '?[\w:]+'?/,
        /Error while evaluating an? [A-Za-z ]{1,40}(?=,)/
      ].freeze
      PLACE = /\(file: ([^,()\n]+), line: (\d+)/.freeze

      # @param exception [Exception]
      # @return [String]
      def self.summary(exception)
        message = exception.message.to_s.scrub
        part = SAFE_PARTS.lazy.map { |pattern| message[pattern] }.find(&:itself)
        text = part&.gsub(/\s+/, ' ')&.sub(/ expects\z/, ' has an invalid value') || "see the Puppet server's log"
        file, line = message.scan(PLACE).last
        place = " (#{file.sub(%r{\A.*?/environments/[^/]+/}, '')}:#{line})" if file
        "the catalog failed to compile: #{text}#{place}"
      end
    end
  end
end
