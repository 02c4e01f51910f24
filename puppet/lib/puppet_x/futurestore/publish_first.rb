# frozen_string_literal: true

require_relative 'errors'

module PuppetX
  module Futurestore
    # Implements `publish_first`. It changes only priorities, which choose among the ready resources, so all relationships still hold.
    module PublishFirst
      class << self
        # Called before the first resource, after turns and manifest order have added their edges.
        def prioritize(run, graph)
          publishers = graph.vertices.select { |one| one.type == :futurestore_value && enabled?(run, one) }
          return if publishers.empty?

          Puppet.info("Futurestore: publish_first gives priority to #{Excerpt.of(publishers.map(&:ref).join(', '))} and their prerequisites")
          graph.futurestore_move_to_front(with_prerequisites(publishers, graph, run.turns))
        end

        def enabled?(run, publisher)
          publisher[:publish_first].nil? ? run.relay.settings.publish_first? : publisher[:publish_first]
        rescue Failure
          # The publisher reports invalid settings when it is applied.
          false
        end

        private

        # A turn moves as a whole, with its check. Otherwise the node would hold it during all the unrelated work.
        # @return [Set<Puppet::Type>]
        def with_prerequisites(resources, graph, turns)
          found = graph.futurestore_reach(resources, :in).merge(resources)
          rest_of_turns = found.flat_map { |one| turns.around(one) }.uniq.flat_map(&:ends).reject { |one| found.include?(one) }
          rest_of_turns.empty? ? found : with_prerequisites(found + rest_of_turns, graph, turns)
        end
      end
    end
  end
end
