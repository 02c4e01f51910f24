# frozen_string_literal: true

require_relative 'compilation'
require_relative 'question'

module PuppetX
  module Futurestore
    # Observes compilations, for reruns. Each extension passes its arguments, result and exception through unchanged. They belong to
    # the process (one JRuby instance), and are installed in the middle of a compilation, so none can wrap Compiler#compile.
    module Observer
      # Puppet::Resource.indirection
      module Collections
        def search(type, options = {})
          return super unless options.key?(:host) && options.key?(:scope)

          Observer.asking(-> { Question.collection(type, options[:filter]) }) { super }
        end
      end

      # Puppet::Util::Puppetdb
      module Queries
        def query_puppetdb(query, *)
          Observer.asking(-> { Question.query(query, Puppet::Pops::PuppetStack.stacktrace, Observer.main_manifest_functions) }) { super }
        end
      end

      # Puppet::Util::Puppetdb::Http
      module Responses
        def action(*)
          super.tap { |response| Observer.answered(response) }
        end
      end

      # Puppet::Parser::Compiler: the last step of a successful compilation.
      module Success
        def validate_catalog(stage)
          super.tap { Observer.succeeded if stage == Puppet::Parser::Compiler::CatalogValidator::FINAL }
        end
      end

      # Puppet: Compiler.compile logs every exception that ends a compilation.
      module Errors
        def log_exception(exception, *)
          Observer.exception_logged(exception)
          super
        end
      end

      class << self
        # Observes the rest of this compilation, and later ones from their start.
        def start
          safely do
            next unless (compilation = track)

            compilation.missed_queries = queried?(compilation.compiler) unless @installed
            install
          end
        end

        # @return [Inputs] where to record a read that is also allowed outside compilations and without reruns
        def inputs
          safely { @installed ? track : Compilation.current }&.inputs || Inputs.new
        end

        # @return [Compilation, nil] the current one, which now also gets a draft if it fails
        def track
          Compilation.current&.tap { |compilation| Thread.current[:futurestore_compilation] = compilation }
        end

        # @param build [Proc] returns the Question that the block sends
        def asking(build)
          question = safely { build.call }
          recorded = safely { track&.ask(question) } if question
          Thread.current[:futurestore_question] = question
          yield
        rescue StandardError
          # PuppetDB has gone down between two repetitions.
          recorded&.unanswered unless recorded.equal?(question)
          raise
        ensure
          Thread.current[:futurestore_question] = nil
        end

        def answered(response)
          safely { Thread.current[:futurestore_question]&.answered(response.code.to_i, response.body) }
        end

        def succeeded
          safely { finish(Compilation.current, complete: true) }
        end

        # An exception that is logged during a compilation has not ended it.
        def exception_logged(exception)
          compilation = Thread.current[:futurestore_compilation]
          safely { finish(compilation, complete: false, error: exception) if compilation && Compilation.current.nil? }
        end

        # @return [Array<Array(String, Range)>] the file and lines of each function that the main manifest defines
        def main_manifest_functions
          return [] unless (compilation = Compilation.current)

          code = compilation.compiler.environment.known_resource_types.find_hostclass('')&.code
          files = code.is_a?(Puppet::Parser::AST::BlockExpression) ? code.children : [code]
          programs = files.grep(Puppet::Parser::AST::PopsBridge::Program).map(&:program_model)
          programs.flat_map(&:definitions).grep(Puppet::Pops::Model::FunctionDefinition).map do |function|
            [function.file, function.line..function.locator.line_for_offset(function.offset + function.length - 1)]
          end
        end

        def safely
          yield
        rescue StandardError, ScriptError => e
          # Other messages may quote an exported password.
          problem = e.is_a?(Puppet::Error) ? e.message : "#{e.class} at #{e.backtrace&.first}"
          Puppet.warning("Futurestore: cannot record this compilation's inputs for reruns: #{problem}")
          nil
        end

        private

        def finish(compilation, complete:, error: nil)
          compilation&.finish(complete: complete, error: error)
        ensure
          Thread.current[:futurestore_compilation] = nil
        end

        def install
          return if @installed

          places = { Success => Puppet::Parser::Compiler, Errors => Puppet.singleton_class }.merge(puppetdb_places)
          missing = places.flat_map { |hook, owner| hook.instance_methods.reject { |name| owner.method_defined?(name) } }
          raise Puppet::Error, "Puppet #{Puppet.version} is not supported (missing methods: #{missing.join(', ')})" if missing.any?

          places.each { |hook, owner| owner.prepend(hook) }
          @installed = true
        end

        def puppetdb_places
          require 'puppet/util/puppetdb'
          require 'puppet/util/puppetdb/http'
          { Collections => Puppet::Resource.indirection, Queries => Puppet::Util::Puppetdb, Responses => Puppet::Util::Puppetdb::Http }
            .transform_values(&:singleton_class)
        rescue LoadError
          # The site has no PuppetDB.
          {}
        end

        # Puppet loads a function when it is first called.
        def queried?(compiler)
          name = Puppet::Pops::Loader::TypedName.new(:function, 'puppetdb_query')
          !compiler.loaders.private_environment_loader.loaded_entry(name, true)&.value.nil?
        end
      end
    end
  end
end
