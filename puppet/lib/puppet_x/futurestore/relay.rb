# frozen_string_literal: true

require 'json'
require 'net/http'
require 'socket'
require 'time'
require_relative 'durations'
require_relative 'errors'
require_relative 'outage_log'
require_relative 'settings'
require_relative 'silence'

module PuppetX
  module Futurestore
    # A client for this node's relay: HTTP and JSON over its Unix socket. Each request uses a new connection, so a relay restart is
    # harmless.
    class Relay
      # Net::HTTP with a Unix socket under it.
      class Http < Net::HTTP
        def initialize(path)
          super('localhost', 80)
          @path = path
          self.max_retries = 0
          self.read_timeout = 30
        end

        def self.new(path)
          http = allocate
          http.send(:initialize, path)
          http
        end

        private

        def connect
          @socket = Net::BufferedIO.new(UNIXSocket.new(@path), read_timeout: @read_timeout,
                                                               continue_timeout: @continue_timeout,
                                                               debug_output: @debug_output)
          on_connect
        end
      end

      # The relay may take this much longer to answer than it was told to wait.
      ANSWER_MS = 15_000
      # One request waits no longer than this, so that a relay that hangs is noticed.
      POLL_MS = 30_000
      # For requests that wait for no other node: time for an election and a reconnect.
      ASK_MS = 10_000
      # Enough for an answer from the relay's cache.
      ASK_MS_MIN = 100
      # Between two attempts to reach a relay that does not answer.
      RETRY_S = 0.1

      attr_reader :settings

      # Pluginsync also reaches Windows, where no relay runs and Ruby may have no Unix sockets.
      def self.possible?
        !Gem.win_platform? && Object.const_defined?(:UNIXSocket)
      end

      # @param socket [String, nil] nil: the one in the settings
      def self.at(socket)
        socket ? new(Settings.new('socket' => socket)) : new
      end

      def initialize(settings = Settings.load)
        @settings = settings
        @given_up = false
        @outage_log = OutageLog.new(self)
      end

      def socket
        @settings.socket
      end

      def present?
        File.socket?(socket)
      end

      # Whether the last wait for the relay has timed out. Then each request is tried only once.
      def given_up?
        @given_up
      end

      # Tries again while the relay does not answer, as long as `relay_patience` and `deadline_ms` (by `Durations.now_ms`)
      # allow. The patience counts from the first missing answer. The block must be harmless when it runs twice.
      def patiently(deadline_ms = nil)
        since_ms = nil
        begin
          result = yield
          @given_up = false
          result
        rescue RelayUnreachable => e
          since_ms ||= Silence.since_ms(socket) || Durations.now_ms
          end_ms = [since_ms + @settings.relay_patience_ms, deadline_ms].compact.min
          if @given_up || Durations.now_ms >= end_ms
            @given_up = true if deadline_ms.nil? || Durations.now_ms < deadline_ms
            raise
          end
          @outage_log.no_relay(e, Durations.now_ms - since_ms)
          sleep RETRY_S
          retry
        end
      end

      def status
        get_json('/v1/status', 1000)
      end

      # Whether the relay reaches a server, as far as is known.
      def connected?
        status['connected'] == true
      rescue Failure
        false
      end

      # @return [Array(Integer, String)] for how many milliseconds no server has answered the relay, and why
      def outage
        # The relay may need seconds to find out.
        asked = Time.now
        connected, since, error = status.values_at('connected', 'since', 'last_error')
        return [0] if connected || since.nil? || error.to_h['code'] == 'UNAUTHENTICATED'

        [((Time.now - [Time.iso8601(since), asked].min) * 1000).round, error.to_h['message'] || "no connection since #{since}"]
      rescue RelayUnreachable
        raise
      rescue Failure
        # A read reports it, as it does a refusal.
        [0]
      end

      # For a read that waits for a restart or an election, but not for an outage that has already lasted longer.
      # @param cached [Boolean] whether the relay's cache will do
      # @yieldparam timeout_ms [Integer]
      def after_reconnect(cached: false)
        lasted_ms, reason = outage
        raise Failure.new("the servers are not responding: #{reason}", code: 'UNAVAILABLE') if lasted_ms >= ASK_MS && !cached

        yield((ASK_MS - lasted_ms).clamp(ASK_MS_MIN, ASK_MS))
      end

      # @return [String, nil] why the servers refuse this relay, after a revocation for example
      def refusal
        error = status['last_error'].to_h
        error['message'] if error['code'] == 'UNAUTHENTICATED'
      rescue Failure
        nil
      end

      # @param cached [Boolean] whether the relay's cache will do while no server answers. The future may have been replaced since
      # @return [Hash, nil] the future; nil: there is no such key
      # @raise [Failure] `unanswered?` where the servers do not answer
      def future(key, cached: true, timeout_ms: ASK_MS)
        answer = get_json("/v1/futures/#{escape(key)}?timeout_ms=#{timeout_ms}", timeout_ms)
        raise Failure.new('the relay has only a cached value', code: 'UNAVAILABLE') if answer['from'] == 'cache' && !cached

        answer['future']
      rescue Failure => e
        return nil if e.code == 'NOT_FOUND'

        raise read_failure(e)
      end

      # @return [Array<Hash>] all matching futures, without values
      def list(pattern, timeout_ms: ASK_MS)
        all_pages { |after| get_json("/v1/futures?pattern=#{escape(pattern)}&after=#{escape(after)}&limit=1000&timeout_ms=#{timeout_ms}", timeout_ms) }
      end

      # @param body [Hash] `node`, whose permissions apply, its certificate's `extensions`, and `key` or `pattern`
      # @return [Array<Hash>] the futures that have values
      def lookup(body, timeout_ms: ASK_MS)
        all_pages { |after| post_if_supported('/v1/lookup', body.merge('after' => after, 'timeout_ms' => timeout_ms), 'lookups') }
      end

      # @return [Array<Hash>] `question` and `encrypted` for each text
      def encrypt_questions(secret, texts)
        post_if_supported('/v1/questions', { 'secret' => secret, 'texts' => texts }, 'reruns')['questions']
      end

      # @return [Array<Hash>] the futures of the alternative that came first, in its order
      def await(alternatives, timeout_ms, least_generation)
        body = { 'any_of' => alternatives, 'timeout_ms' => timeout_ms }
        body['least_generation'] = least_generation if least_generation
        post_await(body)
      end

      # @param what [Hash] `pattern` or `any_of`
      # @return [Array<Hash>] all futures that have values when the number is reached
      def await_many(what, at_least, timeout_ms)
        post_await(what.merge('at_least' => at_least, 'timeout_ms' => timeout_ms))
      end

      # The first one that claims the key gets it.
      # @return [String] the name of the winner
      def claim(key, ttl_ms)
        post('/v1/claim', { 'key' => key, 'as' => Puppet[:certname], 'ttl_ms' => ttl_ms, 'timeout_ms' => ASK_MS }.compact, ASK_MS)['winner']
      end

      # @return [Hash] `available`: indices; `rejected`: those of them that are rejected
      def available(alternatives, timeout_ms)
        post('/v1/available', { 'alternatives' => alternatives, 'timeout_ms' => timeout_ms }, timeout_ms)
          .tap { |answer| @outage_log.still_waiting if timeout_ms.positive? && answer['available'].empty? }
      end

      def prefetch(keys)
        post('/v1/prefetch', { 'keys' => keys }, 1000)
      end

      # The write is on the relay's disk when this returns, and at the servers if they can be reached.
      # @return [Hash] `result` or `queued`
      def write(kind, body)
        post("/v1/#{kind}", body.merge('wait' => 'queued', 'timeout_ms' => ASK_MS), ASK_MS)
      end

      # @return [Boolean] whether the key has this value already, sealed for these readers
      def same?(body)
        post_if_supported('/v1/compare', body.merge('timeout_ms' => ASK_MS), 'sealed values')['same']
      end

      # Tells the cluster what the run waits for.
      # @return [Hash] `verdict`: the key that gets a value if a wait can never end
      def waiting(record)
        post('/v1/waiting', record, ASK_MS)
      end

      def withdraw(lease, id)
        post('/v1/withdraw', { 'lifeline' => lease, 'id' => id }, ASK_MS)
      end

      # The futures that were announced with the lease stay pending when it ends.
      def release(lease)
        post('/v1/release', { 'lifeline' => lease }, 1000)
      end

      # @param body [Hash] `action`, `turn`, and what the action needs
      def turn(body)
        check_version_for_turns if body['action'] == 'acquire'
        post('/v1/turn', body, body.fetch('timeout_ms', 0) + ASK_MS)
      end

      # @return [Hash] `state` and `error` of a queued write
      def queued(id)
        get_json("/v1/queue/#{id}", 1000)
      end

      private

      def post_await(body)
        post('/v1/await', body, body['timeout_ms'])['futures']
      rescue Failure => e
        @outage_log.still_waiting if no_answer?(e)
        raise
      end

      def all_pages
        pages = [yield('')]
        pages << yield(pages.last['next']) while pages.last['next']
        pages.flat_map { |page| page.fetch('futures') }
      rescue Failure => e
        raise read_failure(e)
      end

      # A read waits for no value, so its timeout is an outage too.
      def read_failure(failure)
        no_answer?(failure) ? Failure.new("the servers are not responding: #{failure.message}", code: 'UNAVAILABLE') : failure
      end

      def no_answer?(failure)
        %w[TIMED_OUT UNAVAILABLE].include?(failure.code) && !failure.is_a?(RelayUnreachable)
      end

      def post_if_supported(path, body, feature)
        post(path, body, ASK_MS)
      rescue Failure => e
        raise unless e.code == 'NOT_FOUND'

        raise too_old(feature)
      end

      # A relay before 0.5 may grant a turn, and then be unable to hold it through a reboot.
      def check_version_for_turns
        @knows_turns ||= !status['version'].to_s.match?(/\A0\.[0-4]\./)
        raise too_old('turns') unless @knows_turns
      end

      def too_old(feature)
        Failure.new("the relay on #{Puppet[:certname]} is too old for #{feature}: upgrade it", code: 'VERSION_NOT_SUPPORTED')
      end

      # Slashes stay as they are.
      def escape(key)
        key.split('/', -1).map { |segment| URI.encode_www_form_component(segment).gsub('+', '%20') }.join('/')
      end

      def get_json(path, timeout_ms)
        request(Net::HTTP::Get.new(path), timeout_ms)
      end

      def post(path, body, timeout_ms)
        message = Net::HTTP::Post.new(path)
        message['content-type'] = 'application/json'
        message.body = JSON.generate(body)
        request(message, timeout_ms)
      end

      def request(message, timeout_ms)
        unless Relay.possible?
          raise Failure.new('no Futurestore relay can run on this system: use futurestore::lookup, which the Puppet server evaluates',
                            code: 'CONFIGURATION_INVALID')
        end

        answer = exchange(message, timeout_ms)
        body = answer.body.to_s.empty? ? {} : JSON.parse(answer.body)
        return body if answer.is_a?(Net::HTTPSuccess)

        raise failure(answer, body)
      rescue SystemCallError, IOError, Timeout::Error, SocketError, Net::ProtocolError, JSON::ParserError => e
        raise RelayUnreachable, "cannot reach the Futurestore relay at #{socket} (#{reason(e)}): #{advice(e)}"
      rescue ArgumentError => e
        raise RelayUnreachable, "#{socket} is not a valid socket path: #{e.message}"
      end

      def exchange(message, timeout_ms)
        due_ms = Durations.now_ms + timeout_ms
        raise Timeout::Error if Silence.since_ms(socket)

        message['connection'] = 'close'
        http = Http.new(socket)
        http.read_timeout = (timeout_ms + ANSWER_MS) / 1000.0
        http.start { |connection| connection.request(message) }
      rescue Timeout::Error
        Silence.suspect(socket, due_ms)
        raise
      end

      # Not the exception's own message: a parser quotes what it read, which may be a secret.
      def reason(error)
        return 'permission denied' if refused?(error)

        case error
        when Errno::ENOENT then 'no such socket'
        when Errno::ECONNREFUSED then 'connection refused'
        when Timeout::Error then 'timed out'
        else error.class.name
        end
      end

      # The Ruby of Puppet servers also says ENOENT if it may not open the socket.
      def refused?(error)
        error.is_a?(Errno::EACCES) || (error.is_a?(Errno::ENOENT) && File.exist?(socket))
      end

      def advice(error)
        return 'run this program as a member of the group that owns the socket' if refused?(error)
        return 'restart the relay, and check the load of this machine' if error.is_a?(Timeout::Error)

        "start the relay, or set its socket path in #{Settings.file || 'FUTURESTORE_SOCKET'}"
      end

      def failure(answer, body)
        error = body.is_a?(Hash) && body['error'].is_a?(Hash) ? body['error'] : {}
        Failure.new(error['message'] || "the relay returned HTTP status #{answer.code}",
                    code: error['code'] || 'INTERNAL', details: error['details'] || {})
      end
    end
  end
end
