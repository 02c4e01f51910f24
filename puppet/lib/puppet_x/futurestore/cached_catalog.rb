# frozen_string_literal: true

require 'fileutils'
require_relative 'classes'

module PuppetX
  module Futurestore
    # An ordered class does not update the agent's cached catalog. If a Hiera level keeps what orders set, a fallback to that catalog
    # would revert the order. Any other fallback is left alone: it may be what restarts the servers.
    module CachedCatalog
      # futurestore::hiera gives it to the catalog.
      TAG = 'futurestore_hiera'

      # Prepended to Puppet::Configurer.
      module Configurer
        def retrieve_catalog(facts, query_options)
          catalog = super
          return catalog unless @cached_catalog_status == 'on_failure' && catalog&.tagged?(TAG) && File.exist?(CachedCatalog.marker)

          @cached_catalog_status = 'not_used'
          Puppet.err('Futurestore: not using the cached catalog, because an order has changed this node since it was compiled, and it ' \
                     'could revert that change. Run Puppet again when the Puppet server can compile a catalog')
          nil
        end

        def apply_catalog(catalog, options)
          CachedCatalog.applying(is_new: @cached_catalog_status == 'not_used')
          super
        end
      end

      class << self
        # @return [String] a file that exists while an order is newer than the cached catalog
        def marker
          File.join(Puppet[:statedir], 'futurestore_ordered')
        end

        # Before the first resource, because an order that fails may also have changed the node.
        def applying(is_new:)
          return if Puppet[:noop] || (defined?(OrderedRun) && OrderedRun::ONLY_COMPILE)

          if Classes.ordered? then FileUtils.touch(marker)
          elsif is_new && Puppet.run_mode.agent? then FileUtils.rm_f(marker)
          end
        end
      end
    end
  end
end
