# frozen_string_literal: true

require 'ipaddr'
require_relative 'errors'

module PuppetX
  module Futurestore
    # The values that may replace a placeholder. A module's validation and escaping saw only the placeholder, so a value
    # must need neither.
    module PlaceholderType
      # The option of `await` that carries the type. An older module refuses the option and quotes its name.
      OPTION = 'placeholder (needs a current module on the node, or use futurestore::lookup)'
      DESCRIPTIONS = {
        'word' => 'a word (up to 253 of A-Z a-z 0-9 _ . -, not starting with . or -)',
        'ipv4' => 'an IPv4 address',
        'ipv6' => 'an IPv6 address'
      }.freeze
      OCTET = /25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d/.freeze
      PATTERNS = { 'word' => /\A\w[\w.-]{0,252}\z/, 'ipv4' => /\A#{OCTET}(\.#{OCTET}){3}\z/, 'ipv6' => /\A[\h:.]{2,45}\z/ }.freeze
      QUOTED_MAX = 80

      class << self
        def fits?(type, value)
          return false unless (value.is_a?(String) || value.is_a?(Integer)) && PATTERNS.fetch(type).match?(value.to_s.b)

          type != 'ipv6' || IPAddr.new(value.to_s).ipv6?
        rescue IPAddr::Error
          false
        end

        # @yieldreturn the future's value
        # @raise [Failure]
        def check(type, future)
          key = future['key']
          if future['sensitive']
            refuse("#{key} is sensitive, so it cannot replace a placeholder: pass Deferred('futurestore::await', ['#{key}']) instead")
          end
          value = yield
          return if fits?(type, value)

          refuse("the placeholder for #{key} must be #{DESCRIPTIONS[type]}, not #{value.inspect[0, QUOTED_MAX]}: correct the " \
                 "value or the placeholder's type, or use futurestore::lookup")
        end

        private

        def refuse(message)
          raise Failure.new(message, code: 'INVALID_ARGUMENT')
        end
      end
    end
  end
end
