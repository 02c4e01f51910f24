# frozen_string_literal: true

module PuppetX
  module Futurestore
    # The names under which collections and queries are shown. Any viewer can read them.
    module QuestionLabels
      FILTER_CHARACTERS_MAX = 120
      SECRET_NAME = /pass|pwd|secret|token|key|credential|private|auth|salt|hash|community|content|command/i.freeze
      URL_WITH_PASSWORD = %r{://[^/@]*:[^/]*@}.freeze
      HIDDEN = '[redacted]'

      class << self
        # @param filter [Array, nil] such as ['tag', '==', 'web'], or two filters with 'and' or 'or' between them
        def collection(type, filter)
          return "#{type} <<| |>>" if filter.nil?

          text = filter_text(filter)
          text = "#{text[0, FILTER_CHARACTERS_MAX - 1]}…" if text.length > FILTER_CHARACTERS_MAX
          "#{type} <<| #{text} |>>"
        end

        # Names the innermost call outside of functions, because a wrapper function would give all its callers one label.
        # @param stack [Array<Array(String, Integer)>] the file and line of each call, the innermost first
        # @param functions [Array<Array(String, Range)>] the file and lines of functions that have no file of their own
        def query(stack, functions)
          calls = stack.select { |file, line| file.is_a?(String) && line.to_i.positive? }
          file, line = calls.find { |call| !in_function?(*call, functions) } || calls.first
          file ? "puppetdb_query() at #{file.sub(%r{\A.*?/environments/[^/]+/}, '')}:#{line}" : 'puppetdb_query()'
        end

        private

        def in_function?(file, line, functions)
          file.scan(%r{/(functions|manifests|templates)(?=/)}).flatten.first == 'functions' ||
            functions.any? { |own_file, lines| own_file == file && lines.cover?(line) }
        end

        def filter_text(filter, outer_operator = nil)
          left, operator, right = filter
          return "#{left} #{operator} #{value_text(left, right)}" unless %w[and or].include?(operator.to_s)

          text = "#{filter_text(left, operator)} #{operator} #{filter_text(right, operator)}"
          [nil, operator].include?(outer_operator) ? text : "(#{text})"
        end

        def value_text(name, value)
          return HIDDEN if SECRET_NAME.match?(name.to_s)

          case value
          when String then string_text(value.dup.force_encoding('UTF-8').scrub)
          when Numeric, true, false then value.to_s
          when nil then 'undef'
          else HIDDEN
          end
        end

        def string_text(text)
          URL_WITH_PASSWORD.match?(text) ? HIDDEN : "'#{text.gsub(/[[:cntrl:]]/, ' ').gsub(/['\\]/) { |character| "\\#{character}" }}'"
        end
      end
    end
  end
end
