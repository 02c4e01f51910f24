# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Looks up an entry that every catalog needs. Puppet's function `lookup` does the same, but an environment that is not cached takes
    # longer to load that function than to look up all of this module's parameters.
    module HieraEntry
      # @return [Object, nil] nil if Hiera has no such entry
      def self.lookup(scope, name, merge: nil)
        Puppet::Pops::Lookup.lookup(name, nil, nil, true, merge, Puppet::Pops::Lookup::Invocation.new(scope, {}, {}))
      end
    end
  end
end
