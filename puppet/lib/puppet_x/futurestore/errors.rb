# frozen_string_literal: true

require 'puppet'

module PuppetX
  module Futurestore
    # Shortens a string for a message, and removes object dumps from it.
    module Excerpt
      # In characters.
      MAX = 4000
      # Where Ruby starts to print an object. That may be a resource, which leads to the whole catalog.
      OBJECT = Regexp.union(/(?:undefined|variable or|private|protected) method [`'][^']+'\K (?:called )?for .*/m,
                            /can't modify frozen \S+\K: .*/m, /#<[\w:#<>]+:0x\h+.*/m).freeze

      def self.of(text)
        kept = text.to_s.scrub.sub(OBJECT, '')
        # The reason and the advice come last.
        kept.size > MAX ? "#{kept[0, MAX / 2]} [...] #{kept[-MAX / 2..-1]}" : kept
      end
    end

    # An error that concerns a future. It fails only the resource that needs the future.
    class Failure < Puppet::Error
      # Codes that say nothing about the future: the servers or the relay gave no answer.
      NO_ANSWER = %w[UNAVAILABLE CONNECTION_CLOSED TOO_MANY_REQUESTS RATE_LIMITED QUEUE_FULL SESSION_EXPIRED].freeze

      # @return [String] a code of Futurestore's registry, such as FUTURE_REJECTED or TIMED_OUT
      attr_reader :code
      # @return [Hash] what the relay adds, such as `key` and `producer`
      attr_reader :details

      def initialize(message, code: 'INTERNAL', details: {})
        super(Excerpt.of(message))
        @code = code
        @details = details
      end

      def unanswered?
        NO_ANSWER.include?(@code)
      end
    end

    # The relay does not answer on its socket, or the connection broke off.
    class RelayUnreachable < Failure
      def initialize(message)
        super(message, code: 'UNAVAILABLE')
      end
    end

    # A resource refuses its parameters. The message is that of the resource's type, and may quote them.
    class Unfit < Failure
      def initialize(message)
        super(message, code: 'INVALID_ARGUMENT')
      end
    end

    # In noop a resource cannot be shown when it needs a value that is not there yet.
    class NotShownInNoop < Puppet::Error
    end
  end
end
