# frozen_string_literal: true

require_relative 'await_texts'
require_relative 'comparisons'
require_relative 'compile_patches'
require_relative 'known_puppet'
require_relative 'opaque'

module PuppetX
  module Futurestore
    # Fails a compilation that compares an await or a placeholder, or computes with an await's text. Only a compilation that has made
    # one of them has an instance, and the patches in CompilePatches do nothing without it.
    class CompileChecks
      include Opaque

      # Extends a compiler that may have evaluated an await before `start`. A bare Deferred loads no code of this module, so nothing has
      # checked that part of the manifest. It happens at most once in a process.
      module Unwatched
        protected

        def finish
          super.tap do
            again = self.class.new(node, code_id: code_id)
            again.instance_variable_set(:@futurestore_discarded, true)
            again.compile
          end
        end
      end

      class << self
        # Watches for awaits from now on. Does its work once in a process, and leaves an unknown Puppet as it is.
        def start
          return if @started

          @started = true
          missed = false
          reason = KnownPuppet.mismatch do
            missed = CompilePatches.deferred_made?
            [*CompilePatches.watching, *CompilePatches.checking]
          end
          return warn_unknown(reason) if reason

          compiler&.extend(Unwatched) if missed
          CompilePatches.watching.each(&:patch)
          @watching = true
        end

        # Called for each await and placeholder. Puppet's evaluator is not patched before the first one.
        # @return [CompileChecks, nil] nil outside a compilation, and in an unknown Puppet
        def activate
          return unless @watching && (own = compiler)

          @patched ||= CompilePatches.checking.each(&:patch)
          current || own.instance_variable_set(:@futurestore_checks, new)
        end

        # @return [CompileChecks, nil] those of the compilation that this thread is evaluating
        def current
          Puppet.lookup(:global_scope) { nil }&.compiler&.instance_variable_get(:@futurestore_checks)
        end

        private

        def compiler
          own = Puppet.lookup(:global_scope) { nil }&.compiler
          own if own.is_a?(Puppet::Parser::Compiler)
        end

        def warn_unknown(reason)
          Puppet.warning("Futurestore does not support compiling with Puppet #{Puppet.version} (#{reason}). Catalogs without futures " \
                         'are not affected. A comparison with an await or a placeholder, and the hash of an await, are wrong and ' \
                         'not refused. Use futurestore::lookup, or a module that supports this Puppet')
        end
      end

      attr_reader :comparisons, :await_texts

      def initialize
        @comparisons = Comparisons.new
        @await_texts = AwaitTexts.new
      end
    end
  end
end
