# frozen_string_literal: true

require_relative 'errors'

module PuppetX
  module Futurestore
    # Decides whether patches may be installed in this Puppet.
    module KnownPuppet
      # The versions that the patches were tried with, or that have the same source in these places.
      VERSIONS = Gem::Requirement.new('>= 7.17', '< 10')

      # @yieldreturn [Array<Place>]
      # @return [String, nil] why the places do not fit this Puppet
      def self.mismatch
        return 'the supported versions are 7.17 to 9' unless VERSIONS.satisfied_by?(Gem::Version.new(Puppet.version))

        changed = yield.flat_map(&:mismatches)
        "missing or changed: #{changed.join(', ')}" if changed.any?
      rescue ScriptError, StandardError => e
        Excerpt.of(e.message).lines.first.to_s.chomp
      end
    end
  end
end
