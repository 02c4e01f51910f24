# frozen_string_literal: true

require 'delegate'
require 'set'

module PuppetX
  module Futurestore
    # Finds what one compilation computes from its placeholders, such as a password's hash. If a function gets a placeholder and returns
    # new text, it is called again with a different placeholder. The text that differs was computed:
    #
    #                                  with the placeholder    with another one
    #   md5($p)                        9e107d9d…               e4d909c2…           computed
    #   getvar('motd', $p)             Welcome!                Welcome!            not computed
    class PlaceholderComputations
      # `tokens`: the placeholders that went in. `place`: the function or the template.
      Source = Struct.new(:tokens, :place)

      # Shorter text would be found by chance.
      MARK_SIZE = 8
      # Two results that share this many bytes in a row did not compute them from their placeholders.
      SHARED_SIZE = 6
      # These evaluate code whose calls are observed themselves.
      EVALUATING = %w[epp inline_epp template inline_template].freeze
      # Only an ERB template with such code is rendered again.
      COMPUTING = /Digest|OpenSSL|Base64|Zlib|crypt\b|\.(?:un)?pack|function_|call_function/i.freeze

      # Prepended to the singleton class of Puppet::Pops::PuppetStack, through which Puppet code calls each function.
      module Stack
        def stack(file, line, receiver, message, arguments, &block)
          computations = !block && PlaceholderComputations.observed?(receiver, message) && PlaceholderComputations.current
          return super unless computations

          scope, *values = arguments
          place = "#{receiver.class.name}() at #{file}:#{line}"
          computations.function(place, values) { |given| super(file, line, receiver, message, [scope, *given]) }
        end
      end

      # Prepended to Puppet::Parser::TemplateWrapper.
      module Template
        def result(string = nil)
          computations = PlaceholderComputations.current
          return super unless computations

          source = string || Puppet::FileSystem.read_preserve_line_endings(file)
          computations.template(string ? 'an inline template' : file, source, scope) { super }
        end
      end

      # A scope whose variables pass through a block.
      class Variables < SimpleDelegator
        def initialize(scope, source, &read)
          super(scope)
          @names = source.scan(/@(\w+)/).flatten
          @read = read
        end

        def to_hash(*)
          super.slice(*@names).transform_values(&@read)
        end

        def lookupvar(*)
          @read.call(super)
        end

        def [](*)
          @read.call(super)
        end
      end

      class << self
        # Not before a process makes its first placeholder.
        def install
          Puppet::Pops::PuppetStack.singleton_class.prepend(Stack)
          Puppet::Parser::TemplateWrapper.prepend(Template)
        end

        # @return [PlaceholderComputations, nil] nil in a compilation without placeholders, and while a call is repeated
        def current
          compiler = Puppet.lookup(:global_scope) { nil }&.compiler
          computations = compiler&.instance_variable_get(:@futurestore_placeholders)&.computations
          computations unless computations&.repeating?
        end

        def observed?(receiver, message)
          message == :call && receiver.is_a?(Puppet::Pops::Functions::Function) &&
            !receiver.is_a?(Puppet::Functions::PuppetFunction) && !EVALUATING.include?(receiver.class.name)
        end
      end

      # @param tokens [PlaceholderTokens]
      def initialize(compiler, tokens)
        @compiler = compiler
        @tokens = tokens
        @deferred = Puppet::Pops::Types::TypeFactory.deferred.implementation_class
        # Pieces of computed text, in lower case => Source
        @marks = {}
        # Frozen hashes, such as the facts => their placeholders
        @scanned = {}.compare_by_identity
      end

      def repeating?
        @repeating
      end

      # @return [Source, nil] nil: the text has nothing that was computed
      def source_of(text)
        return if @marks.empty?

        bytes = text.b.downcase
        @marks.find { |mark, _| bytes.include?(mark) }&.last
      end

      # @yieldparam arguments [Array]
      # @yieldreturn the function's result
      def function(place, arguments)
        tokens = arguments.flat_map { |one| tokens_in(one) }
        return yield(arguments) if tokens.empty?

        # The function may change its arguments.
        given = copy(arguments, &:dup)
        observe(-> { yield(arguments) }) do |result|
          next if new_runs(texts(result), texts(given)).empty?

          mark(new_runs(texts(result), texts(given) + repeated { yield(varied(given)) }), Source.new(tokens, place))
        end
      end

      # An ERB template gets its inputs from the scope, and can call any Ruby code.
      # @yieldreturn [String] the template's result
      def template(place, source, scope, &original)
        source = source.scrub
        code = source.scan(/<%[^#%].*?%>/m).join
        return yield unless code.match?(COMPUTING)

        tokens = tokens_in([source, Variables.new(scope, code, &:itself).to_hash])
        return yield if tokens.empty? && !code.match?(/scope\s*(?:\[|\.lookupvar)/)

        observe(original) do |result|
          other = render(source, scope) { |value| varied(value).tap { tokens.concat(tokens_in(value)) } }
          runs = tokens.empty? ? [] : new_runs([result], [source, *other])
          # The time or a random number differs too, but also with the same placeholders.
          same = runs.empty? ? '' : render(source, scope) { |value| copy(value, &:dup) }.join.b
          mark(runs.select { |run| same.include?(run) }, Source.new(tokens, place))
        end
      end

      private

      # A call that has declared resources cannot be repeated.
      def observe(call)
        before = @compiler.resources.size
        call.call.tap { |result| yield(result) if @compiler.resources.size == before }
      end

      # @return [Array<String>] the texts of the block's result
      def repeated
        @repeating = true
        texts(yield)
      rescue StandardError
        []
      ensure
        @repeating = false
      end

      def render(source, scope, &read)
        repeated { Puppet::Parser::TemplateWrapper.new(Variables.new(scope, source, &read)).result(read.call(source)) }
      end

      # The start and the end, because manifests shorten hashes, and some of the rest.
      def mark(runs, source)
        runs.map(&:downcase).each do |run|
          [run[0, MARK_SIZE], run[-MARK_SIZE..-1], *run.scan(/.{12}/m).first(16)].each { |mark| @marks[mark] ||= source }
        end
      end

      # @return [Array<String>] the parts of the results that are no placeholders, and that none of the known texts has
      def new_runs(results, known)
        plain = (results - known).flat_map { |text| @tokens.split(text.b).each_slice(2).map(&:first) }
        return [] if plain.empty?

        known_words = known.flat_map { |text| text.b.split }
        words = plain.flat_map(&:split).select { |word| word.size >= MARK_SIZE }.uniq - known_words
        return [] if words.empty?

        shared = known_words.uniq.flat_map { |word| windows(word) }.to_set
        words.flat_map { |word| without(shared, word) }.select { |run| run.size >= MARK_SIZE }
      end

      def windows(word)
        (0..(word.size - SHARED_SIZE)).map { |start| word[start, SHARED_SIZE] }
      end

      def without(shared, word)
        rest = word.dup
        windows(word).each_with_index { |window, start| rest[start, SHARED_SIZE] = ' ' * SHARED_SIZE if shared.include?(window) }
        rest.split
      end

      # @return [Array<String>] the placeholders that are in the value, or that a part of it was computed from
      def tokens_in(value)
        return @scanned[value] ||= tokens_in(value.to_a) if value.is_a?(Hash) && value.frozen?

        text = texts(value).map(&:b).join("\n")
        found = @tokens.split(text).each_slice(2).flat_map { |_, piece| piece ? @tokens.originals(piece).first(1) : [] }
        found + (source_of(text)&.tokens || [])
      end

      def texts(value)
        case value
        when String then [value]
        when Array, Hash then value.to_a.flat_map { |one| texts(one) }
        when Puppet::Pops::Types::PSensitiveType::Sensitive then texts(value.unwrap)
        when @deferred then texts(value.arguments)
        # Interpolation turns it into Base64 without a call.
        when Puppet::Pops::Types::PBinaryType::Binary then [value.binary_buffer, value.to_s]
        else []
        end
      end

      # @yieldparam text [String] each string in the value
      def copy(value, &block)
        case value
        when String then yield(value)
        when Array then value.map { |one| copy(one, &block) }
        when Hash then copy(value.to_a, &block).to_h
        when Puppet::Pops::Types::PSensitiveType::Sensitive then value.class.new(copy(value.unwrap, &block))
        when @deferred then @deferred.new(value.name, copy(value.arguments, &block))
        when Puppet::Pops::Types::PBinaryType::Binary then value.class.from_binary_string(yield(value.binary_buffer))
        else value
        end
      end

      # @return the value with other text of the same form in place of each placeholder, and of all that was computed from one
      def varied(value)
        copy(value) do |text|
          bytes = @tokens.split(text.b).each_with_index.map { |piece, index| index.odd? ? other(piece) : piece }.join.b
          lower = bytes.downcase
          @marks.each_key do |mark|
            start = -1
            bytes[start, mark.size] = other(text.b[start, mark.size]) while (start = lower.index(mark, start + 1))
          end
          bytes.force_encoding(text.encoding)
        end
      end

      # An address, hexadecimal digits and Base64 stay valid. Base64 ends with A before its padding. The size stays the same.
      def other(piece)
        return piece.gsub(/\d+/) { |octet| 354 - octet.to_i } if piece.match?(/\A[12]\d\d(?:\.[12]\d\d){3}\z/)

        piece.tr('0-9a-fg-zB-FG-Z', '1-90b-fah-zgC-FBH-ZG')
      end
    end
  end
end
