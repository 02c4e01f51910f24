# frozen_string_literal: true

require_relative 'compile_error'
require_relative 'draft'
require_relative 'inputs'
require_relative 'rerun_settings'

module PuppetX
  module Futurestore
    # What one catalog's compilation has read from PuppetDB and from the store.
    class Compilation
      # It is kept in the compiler, and so lives exactly as long.
      def self.of(compiler)
        compiler.instance_variable_get(:@futurestore_compilation) || compiler.instance_variable_set(:@futurestore_compilation, new(compiler))
      end

      # @return [Compilation, nil] the one that this thread is evaluating
      def self.current
        compiler = Puppet.lookup(:global_scope) { nil }&.compiler
        of(compiler) if compiler.is_a?(Puppet::Parser::Compiler)
      end

      attr_reader :compiler, :inputs
      # @return [Hash] the results of lookups, so that all parts of a catalog get the same value
      attr_reader :lookups
      # @return [RerunSettings, nil] nil until the class `futurestore` is evaluated
      attr_accessor :settings
      # Whether puppetdb_query() may have been called before the Observer was installed.
      attr_writer :missed_queries

      def initialize(compiler)
        @compiler = compiler
        @inputs = Inputs.new
        @questions = {}
        @lookups = {}
      end

      # Puppet repeats each collection until nothing changes. Only the first answer is kept.
      # @return [Question] the recorded one, which is another object if it was asked before
      def ask(question)
        @questions[question.text] ||= question
      end

      # @param complete [Boolean] false if the compilation has failed
      # @param error [Exception, nil] why
      def finish(complete:, error: nil)
        # CompileChecks compiles a second catalog, which no node gets.
        return if !agent_run? || (complete && @compiler.instance_variable_get(:@futurestore_discarded))

        # The failure may have come before `include futurestore`.
        @settings ||= @compiler.with_context_overrides { RerunSettings.lookup(@compiler.topscope) } unless complete
        return unless @settings&.observe?

        draft(complete, error).save_in_background
      end

      private

      def draft(complete, error)
        key = "reruns/drafts/#{@compiler.node.name}/#{@compiler.catalog.catalog_uuid}"
        # It holds the node's reruns, which would enforce what a cron job with --noop only reports.
        return Draft.new(key, { 'complete' => true, 'noop' => true, 'inputs' => [] }, [], nil) if fact('clientnoop').to_s == 'true'

        fields = { 'complete' => complete, 'follow_up' => @settings.follow_up?, 'inputs' => @inputs.to_a }
        fields['environment'] = @compiler.environment.name.to_s
        fields['error'] = CompileError.summary(error) if error
        fields['report_only'] = true if @settings.report_only?
        fields['missed_queries'] = true if @missed_queries
        Draft.new(key, fields, @questions.values.reject(&:invalid?), @settings.secret)
      end

      # Not `puppet apply`, another node's request (catalog-diff) or an ordered class.
      def agent_run?
        requester = Puppet.lookup(:trusted_information) { nil }
        requester&.authenticated == 'remote' && requester.certname == @compiler.node.name && fact('futurestore_order').nil?
      end

      def fact(name)
        @compiler.node.facts&.values&.fetch(name, nil)
      end
    end
  end
end
