# frozen_string_literal: true

require 'digest'
require 'json'
require_relative 'inputs'
require_relative 'measurements'
require_relative 'question_labels'

module PuppetX
  module Futurestore
    # A collection or a query that a compilation has sent to PuppetDB. Its digest must equal the one that the PuppetDB service computes
    # (src/orchestration/puppetdb/question-secret.ts).
    class Question
      # These change in idle runs, or when lines of a manifest move.
      VOLATILE_COLUMN = /\A(file|line|resource|producer|latest_report_hash|latest_report_job_id|(\w+_)?timestamp)\z/.freeze
      SHA256_BLOCK_BYTES = 64
      # Every query that can return facts has one of these in its text.
      ABOUT_FACTS = /fact|inventory/.freeze
      STEADY_SUFFIX = '-steady'
      EXTENDED_SUFFIX = '-extended'

      def self.collection(type, filter)
        new({ 'type' => type, 'filter' => filter }, QuestionLabels.collection(type, filter))
      end

      # @see QuestionLabels.query
      def self.query(query, stack, functions = [])
        new({ 'query' => query }, QuestionLabels.query(stack, functions))
      end

      # @return [String] JSON. It may contain a secret
      attr_reader :text
      # @return [String] what users see
      attr_reader :label

      def initialize(data, label)
        @is_collection = data.key?('type')
        @text = data.to_json
        @label = label
      end

      # Takes PuppetDB's own response, because Puppet adds resource defaults to what it collects.
      def answered(status, body)
        @status = status
        @body = body
      end

      def unanswered
        answered(nil, nil)
      end

      def invalid?
        @status == 400
      end

      # @param id [String] from the relay
      # @return [Hash] fields of the draft's input. src/orchestration/reruns/steady-questions.ts explains why there are several
      def digests(id, secret)
        found = rows
        return { 'digest' => sum(found, id, secret) } if @is_collection || !ABOUT_FACTS.match?(@text)

        query = JSON.parse(@text, max_nesting: false)['query']
        digests = { 'steady' => :basic, 'full' => :extended }.transform_values do |list|
          measurements = Measurements.new(query, list)
          sum(found&.map { |row| measurements.remove_from(row) }, id + EXTENDED_SUFFIX + STEADY_SUFFIX, secret)
        end
        # The servers add STEADY_SUFFIX to the ID.
        { 'question' => id + EXTENDED_SUFFIX, 'digest' => digests['full'], 'digests' => digests }
      end

      private

      def sum(found, id, secret)
        return Inputs::UNANSWERED unless found

        inner, outer = hmac_pads(secret)
        Inputs.sum(found.map { |row| Digest::SHA256.digest(outer + Digest::SHA256.digest(inner + "row:#{id}:#{canonical(row)}".b)) })
      end

      # RFC 2104, without OpenSSL, which differs in JRuby.
      def hmac_pads(secret)
        key = secret.bytesize > SHA256_BLOCK_BYTES ? Digest::SHA256.digest(secret) : secret.b
        [0x36, 0x5c].map { |pad| key.ljust(SHA256_BLOCK_BYTES, "\0").bytes.map { |byte| byte ^ pad }.pack('C*') }
      end

      # @return [Array, nil] nil without an answer
      def rows
        return unless @status == 200

        JSON.parse(@body.dup.force_encoding('UTF-8'), max_nesting: false).map do |row|
          @is_collection ? [row.values_at('certname', 'type', 'title').join('|'), row['parameters'] || {}] : stable(row)
        end
      rescue JSON::ParserError
        # PuppetDB streams its responses, so one can break off after the status.
        nil
      end

      def stable(row)
        return row unless row.is_a?(Hash)

        kept = row.reject { |column, _| VOLATILE_COLUMN.match?(column) }
        kept['tags'].is_a?(Array) ? kept.merge('tags' => kept['tags'].map(&:to_s).sort) : kept
      end

      # Not JSON, because Ruby and JavaScript print numbers and escape strings differently.
      def canonical(value)
        case value
        when String then "s#{value.bytesize}:#{value}"
        when true then 't'
        when false then 'f'
        when Numeric then "d#{[value.zero? ? 0.0 : value.to_f].pack('G').unpack1('H*')}"
        when Array then "[#{value.map { |one| canonical(one) }.join}]"
        when Hash then "{#{value.compact.sort_by(&:first).map { |name, one| canonical(name) + canonical(one) }.join}}"
        else 'n'
        end
      end
    end
  end
end
