# frozen_string_literal: true

require_relative 'values'

module PuppetX
  module Futurestore
    # Keeps awaited secrets out of Puppet's log and report. Puppet redacts only the changes of sensitive properties, and
    # a module may put a secret into any parameter.
    module Secrets
      REDACTED = '[redacted]'

      # Prepended to the singleton class of Puppet::Util::Log.
      module Log
        def newmessage(entry)
          return if Secrets.muted?

          entry.message = Secrets.redact(entry.message) if Secrets.hiding?
          super
        end
      end

      # Prepended to Puppet::Pops::Evaluator::DeferredValue. Any Deferred beside a future is resolved late, and Puppet 7.26 and later
      # then drop the Sensitive around its result.
      module Result
        def initialize(call)
          super(-> { call.call.tap { |result| Secrets.found_in(result).each { |secret| LateResource.resolving&.conceal(secret) } } })
        end
      end

      class << self
        # @return [Array] the Sensitive parts of the value
        def found_in(value)
          case value
          when Puppet::Pops::Types::PSensitiveType::Sensitive then [value]
          when Array, Hash then value.to_a.flat_map { |one| found_in(one) }
          else []
          end
        end

        # @return [Array<String>] the forms in which a message may quote the value, as bytes
        def texts(value)
          case (data = Values.revealed(value).first)
          when Hash then texts(data.values)
          when Array then data.flat_map { |one| texts(one) }
          when String then [data.b, data.inspect[1...-1].b, *data.b.lines].map(&:strip).reject(&:empty?)
          when Numeric then [data.to_s]
          else []
          end
        end

        # Only around the resources concerned: elsewhere, redacting a common word would reveal it.
        # @param holders [Array<LateResource>]
        def hiding(holders)
          outer = @holders
          @holders = holders
          yield
        ensure
          @holders = outer
        end

        # Until the present `hiding` ends.
        def include_holder(holder)
          @holders += [holder] unless @holders.include?(holder)
        end

        def hiding?
          @holders&.any? { |one| one.secrets.any? }
        end

        # For validation, whose messages quote values in any form.
        def muted
          @muted = true
          yield
        ensure
          @muted = false
        end

        def muted?
          @muted
        end

        def redact(value)
          return value.map { |one| redact(one) } if value.is_a?(Array)
          return value.transform_values { |one| redact(one) } if value.is_a?(Hash)
          return value unless value.is_a?(String)

          longest_first = @holders.flat_map(&:secrets).sort_by { |secret| -secret.size }
          pattern = Regexp.new(Regexp.union(REDACTED, *longest_first).source, Regexp::IGNORECASE)
          value.b.gsub(pattern, REDACTED).force_encoding(value.encoding).scrub
        end

        # In the resource's events, and in the values that Puppet stores to recognize corrective changes.
        def redact_records(resource, transaction)
          resource.properties.each do |property|
            place = [resource.ref, property.name.to_s]
            stored = property.instance_variable_get(:@should)
            transaction.persistence.set_system_value(*place, nil) if redact(Values.revealed(stored).first) != stored
          end
          status = transaction.resource_status(resource)
          status.events.product(%i[message desired_value previous_value historical_value]) do |event, field|
            event.public_send("#{field}=", redact(event.public_send(field)))
          end
        end
      end
    end
  end
end
