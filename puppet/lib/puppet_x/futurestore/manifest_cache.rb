# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Keeps this module's parsed manifests. With `environment_timeout = 0`, a Puppet server would parse them again for each catalog. Puppet
    # does not change a parsed manifest, and shares it in the same way if the environment is cached.
    module ManifestCache
      OWN = %r{/futurestore/manifests/\w+\.pp\z}.freeze
      # The files of about twenty environments. r10k may create one for each branch.
      FILES_MAX = 200

      @parsed = {}
      @lock = Mutex.new

      # Puppet::Pops::Parser::EvaluatingParser
      module Parser
        def parse_file(file)
          OWN.match?(file.to_s) ? ManifestCache.fetch(file) { super } : super
        end
      end

      def self.install
        parser = Puppet::Pops::Parser::EvaluatingParser
        parser.prepend(Parser) if !parser.include?(Parser) && parser.method_defined?(:parse_file)
        nil
      end

      # Compares the content, because a deployment may keep a file's time and size.
      def self.fetch(file)
        text = File.binread(file)
        known_text, known = @lock.synchronize { @parsed[file] }
        return known if known_text == text

        program = yield
        # A deployment may have replaced the file in between.
        return program unless File.binread(file) == text

        @lock.synchronize do
          @parsed.shift if @parsed.size >= FILES_MAX
          @parsed[file] = [text, program]
        end
        program
      end
    end
  end
end
