# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Notices effects while a function or a template runs, also those of the functions that it calls, so that it is not repeated.
    module PlaceholderEffects
      # Functions of Puppet and of public modules that start a program, store something or create a credential, in any namespace.
      FUNCTIONS = /\A(?:(?:\w+::)*(?:generate|validate_cmd|validate_augeas|cache_data|passgen|ssh_keygen|ssh_autokey|trocla(?:_set)?|vault_lookup)|
                   vault_lookup::lookup|(?:libkv|simpkv)::\w+)\z/x.freeze
      # Ruby code that starts a program, writes a file or uses the network.
      RUBY = /`|%x\W|\b(?:system|spawn)[\s(]+['"@*]|popen|Open3|Execution\.execute|
              (?:File|IO)\.(?:bin)?write|FileUtils|Net::|Socket\.(?:new|open|tcp)/x.freeze

      # Prepended to Puppet::Pops::Functions::Function.
      module Function
        def call(*)
          PlaceholderEffects.note_function(self.class.name)
          super
        end
      end

      # Prepended to the singleton class of Puppet::Util::Execution.
      module Execution
        def execute(command, *)
          PlaceholderEffects.program(command) { super }
        end
      end

      # Prepended to Puppet::Parser::TemplateWrapper, which is `self` in a template's code. %x calls this too.
      module Backticks
        private

        def `(command)
          PlaceholderEffects.program(command) { super }
        end
      end

      class << self
        def install
          Puppet::Pops::Functions::Function.prepend(Function)
          Puppet::Util::Execution.singleton_class.prepend(Execution)
          Puppet::Parser::TemplateWrapper.prepend(Backticks)
        end

        # @yieldreturn the program's output
        def program(command, &run)
          note
          template = PlaceholderComputations.of_template
          template ? template.record('a program', [command], &run) : yield
        end

        def note_function(name)
          note if FUNCTIONS.match?(name)
        end

        def note
          PlaceholderComputations.of_compilation&.note_effect
        end
      end
    end
  end
end
