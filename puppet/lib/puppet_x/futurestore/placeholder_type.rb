# frozen_string_literal: true

require 'ipaddr'
require_relative 'errors'

module PuppetX
  module Futurestore
    # The values that may replace a placeholder. A module's validation and escaping saw only the placeholder, so a value
    # must need neither.
    module PlaceholderType
      # The options of `await` that carry the type. A module that lacks the type also lacks its option, and quotes the option's name.
      OPTION = 'placeholder (needs a current module on the node, or use futurestore::lookup)'
      NEWER_OPTION = 'placeholder of type host or token (needs a current module on the node)'
      OPTIONS = [OPTION, NEWER_OPTION].freeze
      DESCRIPTIONS = {
        'word' => 'a word (up to 253 of a-z 0-9 _ -, not starting with -)',
        'host' => 'a host name (up to 253 of A-Z a-z 0-9 _ . -, not starting with . or -)',
        'token' => 'a token (up to 8192 of A-Z a-z 0-9 _ . - + / =, not starting with . - or =, and without /.; or a join token of k3s)',
        'ipv4' => 'an IPv4 address',
        'ipv6' => 'an IPv6 address'
      }.freeze
      OCTET = /25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d/.freeze
      # Of a join token of k3s or RKE2: the hash of the CA, and a user unless a bootstrap token follows.
      K3S_PREFIX = /K10\h{1,64}::(?:server:|node:)?/.freeze
      PATTERNS = {
        # Its placeholder has no dot and no capital, so nothing would show that a manifest has split it or lowered its case.
        'word' => /\A[a-z\d_][a-z\d_-]{0,252}\z/,
        'host' => /\A\w[\w.-]{0,252}\z/,
        # With /../ it could leave a directory. Other colons could add fields to a line, as in .pgpass, where a module would escape them.
        'token' => %r{\A(?!.*/\.)(?:#{K3S_PREFIX})?[\w+/][\w.+/=-]{0,8191}\z},
        'ipv4' => /\A#{OCTET}(\.#{OCTET}){3}\z/,
        'ipv6' => /\A[\h:.]{2,45}\z/
      }.freeze
      QUOTED_MAX = 80

      class << self
        # @return [Hash] the option of `await`
        def to_option(type)
          { (%w[host token].include?(type) ? NEWER_OPTION : OPTION) => type }
        end

        # @return [String, nil] nil: the await is no placeholder's
        def in_options(options)
          options.values_at(*OPTIONS).compact.first
        end

        def fits?(type, value)
          return false unless (value.is_a?(String) || value.is_a?(Integer)) && PATTERNS.fetch(type).match?(value.to_s.b)

          type != 'ipv6' || IPAddr.new(value.to_s).ipv6?
        rescue IPAddr::Error
          false
        end

        # A token is never quoted: it may be a secret, even if nobody has marked it as one.
        # @return [String] what is wrong with a value that does not fit
        def mismatch(type, value)
          return "must be #{DESCRIPTIONS[type]}, not #{value.inspect[0, QUOTED_MAX]}" unless type == 'token'

          "must be #{DESCRIPTIONS[type]}#{', but ends with a newline' if value.is_a?(String) && value.b.end_with?("\n")}"
        end

        # @yieldreturn the future's value
        # @raise [Failure]
        def check(type, future)
          key, secret = future.values_at('key', 'sensitive')
          refuse("#{key} is sensitive, so its placeholder needs { 'type' => 'token' }") if secret && type != 'token'
          value = yield
          return if fits?(type, value)

          refuse("the placeholder for #{key} #{mismatch(type, value)}: correct the value#{alternative(key, value, secret)}")
        end

        # @return [String, nil] the end of a sentence that advises a type that the value fits
        def other_type(value)
          fitting = %w[host ipv6 token].find { |type| fits?(type, value) }
          ", or set 'type' => '#{fitting}'" if fitting
        end

        private

        def alternative(key, value, secret)
          if secret
            ". Any other secret cannot pass through a module's template: render the file on the node, with " \
              "Deferred('inline_epp', ['…<%= $value %>…', { 'value' => Deferred('futurestore::await', ['#{key}']) }])"
          else
            "#{other_type(value)}, or use futurestore::lookup"
          end
        end

        def refuse(message)
          raise Failure.new(message, code: 'INVALID_ARGUMENT')
        end
      end
    end
  end
end
