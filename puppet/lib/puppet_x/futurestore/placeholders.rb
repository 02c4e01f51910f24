# frozen_string_literal: true

require_relative 'compile_checks'
require_relative 'module_versions'
require_relative 'need'
require_relative 'placeholder_computations'
require_relative 'placeholder_tokens'
require_relative 'placeholder_type'
require_relative 'settings'
require_relative 'text_awaits'
require_relative 'unknown_text'

module PuppetX
  module Futurestore
    # The placeholders of one compilation. When it ends, each string that contains one becomes a Deferred that joins the
    # text with ordinary awaits. So no placeholder leaves the compiler, and a node never looks for keys in text.
    class Placeholders
      Call = Struct.new(:keys, :options, :file, :line, :used) do
        def to_s
          "placeholder for #{Array(keys).join(' or ')}"
        end

        # A lookup refuses a secret, and recommends a token.
        def advice
          return 'use futurestore::lookup for this value' unless PlaceholderType.in_options(options) == 'token'

          'use futurestore::lookup if the value is no secret. A secret can only be copied into a parameter, or passed to a ' \
            "function on the node, as in Deferred('sha256', [$placeholder]). If a module must compute with it, keep it in Hiera"
        end
      end

      # Extends only the compiler of a catalog with placeholders.
      module Compiler
        def futurestore_placeholders
          @futurestore_placeholders ||= Placeholders.new(self)
        end

        protected

        def finish
          super.tap { futurestore_placeholders.replace }
        end
      end

      # @return [String]
      def self.make(compiler, keys, options)
        unless compiler.is_a?(Puppet::Parser::Compiler)
          raise ArgumentError, 'it works only during compilation: call it directly, or use futurestore::await in a Deferred'
        end

        compiler.extend(Compiler).futurestore_placeholders.token(keys, options)
      rescue ArgumentError => e
        raise Puppet::ParseError, "futurestore::placeholder: #{e.message}"
      end

      # @return [PlaceholderComputations, nil] nil: the check is turned off
      attr_reader :computations

      def initialize(compiler)
        @compiler = compiler
        @tokens = PlaceholderTokens.new
        @computations = PlaceholderComputations.new(compiler, @tokens) { |source| warn_of(source) } if check_hashes?
        @made = {}
        @calls = {}
        @deferred = Puppet::Pops::Types::TypeFactory.deferred.implementation_class
        check_node
        PlaceholderComputations.install if @computations
        CompileChecks.start
        CompileChecks.activate&.comparisons&.placeholders = self
      end

      # Equal calls get equal strings.
      def token(keys, options)
        type = options.fetch('type', 'word')
        check_call(keys, options, type)
        awaited = options.reject { |name, _| name == 'type' }.merge(PlaceholderType.to_option(type))
        token = @made[[keys, awaited]] ||= @tokens.make(type)
        # An ordered class has the variables of site.pp without the resources that use them.
        optional = @compiler.respond_to?(:futurestore_omits?) && @compiler.futurestore_omits?
        @calls[token] ||= Call.new(keys, awaited, *Puppet::Pops::PuppetStack.top_of_stack.values_at(0, 1), optional)
        token.dup
      end

      # @return [Comparisons::Unknown, nil] nil: the text has nothing of a placeholder
      def unknown(text)
        plain, found = split(text).partition.with_index { |_, index| index.even? }
        return if found.empty?

        calls = @calls.values_at(*found)
        # What was cut, altered or computed may be any text.
        whole = UnknownText.new(plain, calls.map { |call| PlaceholderType.in_options(call.options) }) if calls.all?
        Comparisons::Unknown.new(call_of(found.first), whole)
      end

      # @return [Call, nil] that of the first placeholder in the value
      def call_in(value)
        rewrite(value) { |pieces| return call_of(pieces[1]) }
        nil
      end

      def replace
        @compiler.catalog.resources.each { |resource| replace_in(resource) }
        lost = @calls.each_value.find { |call| !call.used }
        return unless lost

        fail_at(lost, "the #{lost} appears nowhere in the catalog. If it is hashed or encoded, #{lost.advice}. " \
                      'If this node does not need it, move the call to where it is used')
      end

      private

      # Wrong settings do not stop a compilation, whose catalog may repair them.
      def check_hashes?
        # On a Puppet server, another environment's module can have replaced KNOWN.
        raise Puppet::Error, ModuleVersions::TOO_OLD unless Settings::KNOWN.key?('check_placeholder_hashes')

        Settings.load.check_placeholder_hashes?
      rescue Failure => e
        Puppet.warning("Futurestore: #{e.message}")
        true
      end

      # A catalog that no agent has requested may be compiled without the node's facts.
      def check_node
        node = @compiler.node
        fact = node.facts&.values&.fetch('futurestore', nil)
        return if fact.is_a?(Hash) ? fact['placeholders'] : node.trusted_data.to_h['authenticated'] != 'remote'

        raise ArgumentError, "#{node.name} cannot replace placeholders (its fact futurestore.placeholders is not true): give it " \
                             'the current module and a supported Puppet version, or use futurestore::lookup'
      end

      def check_call(keys, options, type)
        known = ['type', *Need::OPTIONS]
        unknown = options.keys - known
        raise ArgumentError, "unknown option #{unknown.first.inspect} (valid options: #{known.join(', ')})" if unknown.any?

        types = PlaceholderType::DESCRIPTIONS.keys
        raise ArgumentError, "unknown type #{type.inspect} (valid types: #{types.join(', ')})" unless types.include?(type)

        need = Need.new(keys, options.slice(*Need::OPTIONS))
        raise ArgumentError, "it stands for one value: pass one key, or set 'any' => true" if keys.is_a?(Array) && !need.any?

        rewrite([keys, options]) { raise ArgumentError, 'its arguments cannot contain a placeholder: use futurestore::lookup for that value' }
        return if !need.default? || PlaceholderType.fits?(type, need.default)

        raise ArgumentError, "default #{PlaceholderType.mismatch(type, need.default)}: correct it#{PlaceholderType.other_type(need.default)}"
      end

      def replace_in(resource)
        # Puppet drops it from the catalog.
        return rewrite(resource.to_hash.values) { |pieces| use(pieces) } if resource.virtual? && !resource.exported?

        rewrite(resource.title) { |pieces| refuse(resource, pieces, 'is in the title of') }
        resource.parameters.to_a.each do |name, parameter|
          value = rewrite(parameter.value) { |pieces, fixed| replacement(resource, name, pieces, fixed) }
          resource[name] = value unless value.equal?(parameter.value)
        end
        rewrite(resource.tags.to_a.join(' ')) { |pieces| refuse(resource, pieces, 'is in a tag of') }
      end

      def replacement(resource, name, pieces, fixed)
        refuse(resource, pieces, "is in #{name} of the exported resource") if resource.exported?
        refuse(resource, pieces, "is in the metaparameter #{name} of") if Puppet::Type.metaparam?(name)
        return record(pieces) unless resource.builtin_type?

        refuse(resource, pieces, "is in #{name} of") if computed?(pieces[1])
        refuse(resource, pieces, "is in #{fixed} in #{name} of") if fixed
        use(pieces)
        parts = map_tokens(pieces) do |token|
          call = @calls[token] || refuse(resource, ['', token], "was altered or cut on its way to #{name} of")
          @deferred.new('futurestore::await', [call.keys, call.options])
        end
        @deferred.new('join', [parts.reject { |part| part == '' }, ''])
      end

      # @yieldparam pieces [Array<String>] of each string that contains a token
      # @yieldparam fixed [String, nil] where the string is, if Puppet resolves no Deferred there
      # @return the value with the block's results, or the same object if it contains no token
      def rewrite(value, fixed = nil, &block)
        case value
        when String then split(value).then { |pieces| pieces.size > 1 ? yield(pieces, fixed) : value }
        when Array then rebuilt(value, value, value.map { |one| rewrite(one, fixed, &block) }, &:itself)
        when Hash
          old = [value.keys, value.values]
          rebuilt(value, old, [rewrite(old[0], 'a hash key', &block), rewrite(old[1], fixed, &block)]) { |parts| parts.transpose.to_h }
        when Puppet::Pops::Types::PSensitiveType::Sensitive then wrapped(value, value.unwrap, fixed, block) { |one| value.class.new(one) }
        when @deferred then wrapped(value, value.arguments, fixed, block) { |arguments| @deferred.new(value.name, arguments) }
        when Puppet::Pops::Types::PBinaryType::Binary then wrapped(value, value.binary_buffer, 'a Binary', block, &:itself)
        when Numeric, Symbol, true, false, nil then value
        else wrapped(value, value.to_s, 'a value that is not a String', block, &:itself)
        end
      end

      # @return [Array] as PlaceholderTokens#split. If the text has something computed, its source is the first find
      def split(text)
        source = @computations&.source_of(text)
        source ? ['', source, *@tokens.split(text)] : @tokens.split(text)
      end

      def computed?(found)
        found.is_a?(PlaceholderComputations::Source)
      end

      def wrapped(value, inner, fixed, block)
        rewrite(inner, fixed, &block).then { |result| result.equal?(inner) ? value : yield(result) }
      end

      def rebuilt(value, old, parts)
        old.each_index.all? { |index| old[index].equal?(parts[index]) } ? value : yield(parts)
      end

      def map_tokens(pieces)
        pieces.each_with_index.map { |piece, index| index.odd? ? yield(piece) : piece }
      end

      def call_of(found)
        @calls[(computed?(found) ? found.tokens : @tokens.originals(found)).first]
      end

      # All placeholders start alike, so a short piece does not tell which one it is from.
      def name_of(found)
        @tokens.originals(found).one? ? call_of(found).to_s : 'placeholder'
      end

      def use(pieces)
        map_tokens(pieces) { |token| call_of(token).used = true }
      end

      # The parameters of classes and defined types are only a record. But PuppetDB stores it, and other nodes query it.
      def record(pieces)
        label = ->(found) { TextAwaits.label(Array(call_of(found).keys).first) }
        # The text around a piece has more of the random placeholder.
        map_tokens(pieces) { |found| @calls.key?(found) ? label.call(found) : (return label.call(found)) }.join
      end

      def refuse(resource, pieces, problem)
        ref = map_tokens(@tokens.split(resource.ref)) { |found| "<#{name_of(found)}>" }.join
        refuse_computed(resource, pieces[1], "#{problem} #{ref}") if computed?(pieces[1])
        fail_at(resource, "the #{name_of(pieces[1])} #{problem} #{ref}, so the node cannot replace it: #{call_of(pieces[1]).advice}")
      end

      def refuse_computed(resource, source, problem)
        calls = @calls.values_at(*source.tokens.uniq)
        await = "Deferred('futurestore::await', [#{calls.first.keys.inspect.tr('"', "'")}])"
        fail_at(resource, "text that #{source.place} has computed from the #{calls.join(' or the ')} #{problem}, and is wrong for " \
                          "the real value: #{calls.first.advice}. Use #{await} only if the module documents that this parameter " \
                          "takes a Deferred. If the wrong text does no harm, set check_placeholder_hashes: false in #{Settings.file} " \
                          'on the Puppet server')
      end

      # The text itself may be a password.
      def warn_of(source)
        calls = @calls.values_at(*source.tokens.uniq)
        Puppet.warning("Futurestore: cannot tell whether #{source.place} has hashed the #{calls.join(' or the ')}: its result has text " \
                       'that looks like a hash, and a template that may have effects is not rendered again to compare. A hash of a ' \
                       'placeholder is wrong for the real value. To have it checked, compute that text in the manifest, and pass it ' \
                       'to the template in a variable')
      end

      def fail_at(place, message)
        raise Puppet::ParseError.new(message, place.file, place.line)
      end
    end
  end
end
