# frozen_string_literal: true

require 'delegate'
require 'digest'
require 'forwardable'
require 'set'
require_relative 'placeholder_effects'
require_relative 'placeholder_values'

module PuppetX
  module Futurestore
    # Finds what one compilation computes from its placeholders, such as a password's hash. If a function gets a placeholder and returns
    # new text, it is called again with a different placeholder. The text that differs was computed:
    #
    #                                  with the placeholder    with another one
    #   md5($p)                        9e107d9d…               e4d909c2…           computed
    #   getvar('motd', $p)             Welcome!                Welcome!            not computed
    #
    # A call with effects is never repeated. Of its new text, what looks like a hash counts as computed. A template with effects is not
    # repeated either, but it may have fetched a password of its own. So that rule applies only to the calls that it has made,
    # and other such text gets a warning.
    class PlaceholderComputations
      extend Forwardable

      # `tokens`: the placeholders that went in. `place`: the function or the template.
      Source = Struct.new(:tokens, :place)
      # A call from a template's code. `given`: snapshots of its arguments.
      Call = Struct.new(:name, :given, :result)

      # Shorter text would be found by chance.
      MARK_SIZE = 8
      # Two results that share this many bytes in a row did not compute them from their placeholders.
      SHARED_SIZE = 6
      # These evaluate code whose calls are observed themselves.
      EVALUATING = %w[epp inline_epp template inline_template].freeze
      # These return stored data or a default. Reruns would record a second call as an input of the catalog.
      READING = %w[futurestore::lookup futurestore::lookup_all puppetdb_query].freeze
      # Hexadecimal and Base64 text has such a change at every second or third character, and a name or a path has few.
      CHANGE_OF_KIND = /[a-z](?=[A-Z\d])|[A-Z](?=\d)|\d(?=[A-Za-z])/.freeze
      HASH_CHANGES = 4
      DIGESTS = %w[MD5 SHA1 SHA256 SHA384 SHA512].freeze
      IPV4 = /(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\d)/.freeze
      # Only an ERB template with such code is rendered again.
      COMPUTING = /Digest|OpenSSL|Base64|Zlib|crypt\b|\.(?:un)?pack|function_|call_function/i.freeze

      # Prepended to the singleton class of Puppet::Pops::PuppetStack, through which Puppet code calls each function.
      module Stack
        def stack(file, line, receiver, message, arguments, &block)
          computations = !block && PlaceholderComputations.observed?(receiver, message) && PlaceholderComputations.current
          return super unless computations

          scope, *values = arguments
          place = "#{receiver.class.name}() at #{file}:#{line}"
          computations.function(place, values) do |given|
            # A function of the legacy API bypasses PlaceholderEffects::Function.
            PlaceholderEffects.note_function(receiver.class.name)
            super(file, line, receiver, message, [scope, *given])
          end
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

      # Prepended to Puppet::Parser::Scope, through which a template calls functions of both APIs.
      module Scope
        def call_function(name, arguments, &block)
          return super if block || !PlaceholderComputations.of_template

          function = compiler.loaders.private_environment_loader&.load(:function, name)
          return super if function && !PlaceholderComputations.observed?(function, :call)

          PlaceholderComputations.template_function(name, arguments) { super }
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
          Puppet::Parser::Scope.prepend(Scope)
          PlaceholderEffects.install
        end

        # @return [PlaceholderComputations, nil] nil in a compilation without placeholders, or with the check turned off
        def of_compilation
          compiler = Puppet.lookup(:global_scope) { nil }&.compiler
          compiler&.instance_variable_get(:@futurestore_placeholders)&.computations
        end

        # @return [PlaceholderComputations, nil] also nil while a call is repeated
        def current
          computations = of_compilation
          computations unless computations&.repeating?
        end

        # @return [PlaceholderComputations, nil] nil unless the next call comes from the code of a template that is checked
        def of_template
          current if Thread.current[:futurestore_calls]
        end

        # @yieldreturn the function's result
        def template_function(name, arguments, &call)
          PlaceholderEffects.note_function(name)
          template = of_template
          template ? template.record("#{name}()", Array(arguments), &call) : yield
        end

        def observed?(receiver, message)
          message == :call && receiver.is_a?(Puppet::Pops::Functions::Function) &&
            !receiver.is_a?(Puppet::Functions::PuppetFunction) && !EVALUATING.include?(receiver.class.name) &&
            !READING.include?(receiver.class.name)
        end
      end

      # @param tokens [PlaceholderTokens]
      # @yieldparam source [Source] a template that may have hashed its placeholders
      def initialize(compiler, tokens, &doubtful)
        @doubtful = doubtful
        @compiler = compiler
        @tokens = tokens
        @values = PlaceholderValues.new { |text| search(text) }
        # Pieces of computed text, in lower case => Source
        @marks = {}
        @effects = 0
      end

      def repeating?
        @repeating
      end

      # Makes a call from a template's code, once. Only at the template's end is it known whether the result is needed as evidence.
      def record(name, arguments, &call)
        calls = Thread.current[:futurestore_calls]
        # After the first, a call may get the hash that an earlier one has returned.
        return within(nil, &call) if calls.empty? && tokens_in(arguments).empty?

        given = arguments.map { |one| @values.snapshot(one) }
        within(nil, &call).tap { |result| calls << Call.new(name, given, @values.snapshot(result).value) }
      end

      # Called just before an effect. One that only the repeated call has, as after a cache miss, is prevented.
      def note_effect
        raise Puppet::Error, 'a call that is repeated for a placeholder must have no effects' if @repeating

        @effects += 1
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
        tokens = tokens_in(arguments)
        return within(nil) { yield(arguments) } if tokens.empty?

        given = arguments.map { |one| @values.snapshot(one) }
        observe(-> { within(nil) { yield(arguments) } }) do |result, repeatable|
          runs = added_runs(result, given)
          next if runs.empty?

          runs = repeatable ? added_runs(result, given, repeated { yield(varied(given.map(&:value))) }) : hashes(runs)
          mark(runs, Source.new(tokens, place))
        end
      end

      # An ERB template gets its inputs from the scope, and can call any Ruby code.
      # @yieldreturn [String] the template's result
      def template(place, source, scope, &original)
        source = source.scrub
        code = source.scan(/<%[^#%].*?%>/m).join
        return yield unless code.match?(COMPUTING) || code.match?(PlaceholderEffects::RUBY)

        inputs = [source, *Variables.new(scope, code, &:itself).to_hash.values]
        tokens = tokens_in(inputs)
        return yield if tokens.empty? && !code.match?(/scope\s*(?:\[|\.lookupvar)/)

        observe_legacy_calls(scope, code)
        calls = []
        observe(-> { within(calls, &original) }) do |result, repeatable|
          if repeatable && !code.match?(PlaceholderEffects::RUBY)
            compare_renderings(result, source, scope, Source.new(tokens, place))
          else
            check_calls(calls, place)
            check_single_rendering(result, inputs + named_variables(code, scope), place)
          end
        end
      end

      private

      # @param calls [Array<Call>, nil] collects the calls, if the block runs a template's own code
      def within(calls)
        outer = Thread.current[:futurestore_calls]
        Thread.current[:futurestore_calls] = calls
        yield
      ensure
        Thread.current[:futurestore_calls] = outer
      end

      # `scope.function_sha1([…])` passes through no method that all functions share. The scope ends with the compilation.
      def observe_legacy_calls(scope, code)
        code.scan(/\.function_(\w+)/).flatten.each do |name|
          next if EVALUATING.include?(name) || READING.include?(name) || scope.singleton_methods(false).include?(:"function_#{name}")

          scope.define_singleton_method("function_#{name}") do |*arguments, &block|
            PlaceholderComputations.template_function(name, arguments.first) { super(*arguments, &block) }
          end
        end
      end

      def check_calls(calls, place)
        calls.each do |call|
          tokens = tokens_in(call.given.map(&:value))
          mark(hashes(added_runs(call.result, call.given)), Source.new(tokens, "#{call.name} in #{place}")) if tokens.any?
        end
      end

      # @param given [Array<PlaceholderValues::Snapshot>]
      # @param known [Array<String>] other texts that are not new
      def added_runs(result, given, known = [])
        added = texts(result).reject { |text| given.any? { |one| one.texts.include?(text) } }
        added.empty? ? [] : new_runs(added, given.flat_map { |one| one.texts.to_a } + known)
      end

      # The standard digests of its inputs can be recognised without a second rendering.
      def check_single_rendering(result, inputs, place)
        tokens = tokens_in(inputs)
        return if tokens.empty?

        known = texts(inputs)
        runs = hashes(new_runs([result], known))
        return if runs.empty?

        lower = result.b.downcase
        known.uniq.each do |text|
          own = tokens_in([text])
          mark(encodings(text).select { |one| lower.include?(one[0, MARK_SIZE].downcase) }, Source.new(own, place)) if own.any?
        end
        @doubtful.call(Source.new(tokens, place)) unless runs.all? { |run| source_of(run) }
      end

      # Base64 of a longer text may encode only the part before its placeholder.
      def encodings(text)
        digests = DIGESTS.flat_map do |name|
          Digest.const_get(name).digest(text).then { |bytes| [bytes.unpack1('H*'), [bytes].pack('m0')] }
        rescue StandardError
          # FIPS mode has no MD5.
          []
        end
        @tokens.originals(text).any? ? digests << [text].pack('m0') : digests
      end

      # A call that has declared resources is not checked.
      # @yieldparam repeatable [Boolean] whether the call had no known effect
      def observe(call)
        resources, effects = @compiler.resources.size, @effects
        call.call.tap { |result| yield(result, @effects == effects) if @compiler.resources.size == resources }
      end

      # @param origin [Source] gets the placeholders that the template reads from its scope
      def compare_renderings(result, source, scope, origin)
        other = render(source, scope) { |value| varied(value).tap { origin.tokens.concat(tokens_in([value])) } }
        runs = origin.tokens.empty? ? [] : new_runs([result], [source, *other])
        # The time or a random number differs too, but also with the same placeholders.
        same = runs.empty? ? '' : render(source, scope) { |value| copy(value, &:dup) }.join.b
        mark(runs.select { |run| same.include?(run) }, origin)
      end

      def named_variables(code, scope)
        code.scan(/scope\s*(?:\[|\.lookupvar\(?)\s*['"]([\w:]+)['"]/).flatten.select { |name| scope.exist?(name) }.map { |name| scope[name] }
      end

      def hashes(runs)
        runs.select { |run| run.scan(%r{[A-Za-z\d+/.]+}).any? { |part| part.scan(CHANGE_OF_KIND).size >= HASH_CHANGES } }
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

      # @return [Array<String>] the placeholders that are in the text, or that a part of it was computed from
      def search(text)
        found = @tokens.split(text).each_slice(2).flat_map { |_, piece| piece ? @tokens.originals(piece).first(1) : [] }
        found + (source_of(text)&.tokens || [])
      end

      def_delegators :@values, :tokens_in, :texts, :copy
      private :tokens_in, :texts, :copy

      # @return the value with other text of the same form in place of each placeholder, and of all that was computed from one
      def varied(value)
        copy(value) do |text|
          bytes = @tokens.split(text.b).each_with_index.map { |piece, index| index.odd? ? other(piece) : piece }.join.b
          lower = bytes.downcase
          @marks.each_key do |mark|
            start = -1
            bytes[start, mark.size] = other(text.b[start, mark.size]) while (start = lower.index(mark, start + 1))
          end
          reserved(bytes, text.b).force_encoding(text.encoding)
        end
      end

      # A function may contact an address, so each that the original text lacks is moved into 240.0.0.0/4.
      def reserved(bytes, original)
        return bytes if bytes == original

        real = original.scan(IPV4).to_set
        bytes.gsub(IPV4) do |address|
          real.include?(address) ? address : [240, *address.split('.').drop(1).map { |octet| octet.to_i % 256 }].join('.')
        end
      end

      # An address, hexadecimal digits and Base64 stay valid. Base64 ends with A before its padding. The size stays the same, and so does
      # the prefix of 2001:db8::/32.
      def other(piece)
        return piece.gsub(/\d+/) { |octet| 354 - octet.to_i } if piece.match?(/\A[12]\d\d(?:\.[12]\d\d){3}\z/)

        prefix = piece[/\A2001[\W_]{1,3}db8/i].to_s
        prefix + piece.delete_prefix(prefix).tr('0-9a-fg-zB-FG-Z', '1-90b-fah-zgC-FBH-ZG')
      end
    end
  end
end
