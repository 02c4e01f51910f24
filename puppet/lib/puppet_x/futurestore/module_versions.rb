# frozen_string_literal: true

module PuppetX
  module Futurestore
    # A process loads `puppet_x` once, with the facts. It loads types and functions later, from the files that are there then, so they
    # can be from another version of the module. Those of 0.5 keep working with a newer `puppet_x`, and newer ones call `check`.
    module ModuleVersions
      TOO_OLD = 'this process has loaded a module futurestore from before 0.5 beside this one: upgrade the module in every ' \
                'environment, and then restart the Puppet server or run the agent again'

      # @raise [Failure] if the loaded `puppet_x` is too old for this file's version
      def self.check
        return if Futurestore.const_defined?(:LateResource, false)

        older, newer = [Hooks.method(:install).source_location.first, __FILE__].map { |file| File.expand_path('../../..', file) }
        raise Failure.new("this Puppet run has loaded two versions of the module futurestore: an older version from #{older}, and " \
                          "then a newer one from #{newer}. If the node has changed its environment, run Puppet again. For puppet apply, " \
                          'first run the agent in an environment with the newer version', code: 'VERSION_NOT_SUPPORTED')
      end
    end
  end
end
