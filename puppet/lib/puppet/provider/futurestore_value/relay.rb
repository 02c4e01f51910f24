# frozen_string_literal: true

require 'time'
require 'timeout'
require_relative '../../../puppet_x/futurestore/hooks' unless defined?(PuppetX::Futurestore::Hooks)
require_relative '../../../puppet_x/futurestore/json_conversions' unless defined?(PuppetX::Futurestore::JsonConversions)
require_relative '../../../puppet_x/futurestore/publication' unless defined?(PuppetX::Futurestore::Publication)

Puppet::Type.type(:futurestore_value).provide(:relay) do
  desc 'Publishes through the Futurestore relay on this node.'

  # @return [Symbol] absent, pending, resolved, rejected, expired; unknown: no server answers, and nothing was published before
  def state
    wait_for_readers
    @present = noting { present }
    return (last_published['state'] || :unknown).to_sym if @present == :unknown

    @present ? @present['state'].to_sym : :absent
  end

  # Called when the state is the wanted one.
  def as_wanted?
    return false unless resource[:ensure] == :absent || as_defined?

    kept
    true
  end

  def publish
    refuse_replacement
    bytes, content_type, secret = content
    # If no server answers, nobody knows whether the command was needed. A value that is there stays then.
    supersede = !(resource[:command] && @present == :unknown) || redefined? || notified?
    body = { 'key' => resource[:key], 'supersede' => supersede, 'sensitive' => secret }
    body['ttl_ms'] = ttl_ms if resource[:ttl]
    body['sealed_for'] = resource.readers if resource[:sealed_for]
    body.update(PuppetX::Futurestore::Values.to_request(bytes, content_type))
    last_published.sending(bytes) if resource[:command]
    write('resolve', body)
    if kept_old_ttl?
      write('declare', 'key' => resource[:key], 'renew' => true, 'deadline_ms' => relay.settings.declare_deadline_ms)
      write('resolve', body)
    end
    last_published.stored(bytes, @result['generation']) if resource[:command] && @result
  end

  def remove
    write('delete', 'key' => resource[:key])
  rescue PuppetX::Futurestore::Failure => e
    raise unless e.code == 'NOT_FOUND'

    # Another client has just deleted it.
    @result = {}
    kept
  end

  def reject
    body = { 'key' => resource[:key], 'supersede' => true, 'code' => resource[:code], 'message' => resource[:reason] }
    body['ttl_ms'] = resource[:ttl] if resource[:ttl]
    write('reject', body)
  end

  # Runs the command again and publishes its new output.
  def publish_again
    return if @command_ran

    @notified = true
    state
    publish
    resource.notice(change)
  end

  # @return [String] what was done. It does not show the value.
  def change
    what = { resolved: 'published', rejected: "rejected with #{resource[:code]}", absent: 'deleted' }.fetch(resource[:ensure])
    return "#{what} (queued: #{why_queued})" unless @result
    return what if resource[:ensure] == :absent

    "#{what} (generation #{@result['generation']}, revision #{@result['revision']})"
  end

  private

  def as_defined?
    return false if redefined?
    return same_as_last_run? if @present == :unknown
    return false unless resource[:ensure] == :rejected ? same_rejection? : same_value?

    last_published.stored(stored_bytes, @present['generation']) if resource[:command] && !resource.noop?
    touch if resource[:renew] && resource[:ttl] && !resource.noop?
    true
  end

  def notified?
    @notified == true
  end

  def wait_for_readers
    noting { resource.need.wait(relay) } if resource[:sealed_for] && resource[:ensure] == :resolved && !resource.noop?
  end

  def refuse_replacement
    key = resource[:key]
    if (lost = lost_protection)
      refuse("#{key} is #{lost}, and the new value is not: #{lost == 'sealed' ? 'set sealed_for' : 'set sensitive => true'} again, " \
             "or run 'futurestore delete #{key}' to drop the protection")
    end
    return if !unrecorded? || same_output?

    difference = readable? ? 'the command prints a different one' : "cannot open it to compare it with the command's output"
    refuse("this machine has no record of publishing the value of #{key}, and #{difference}. The stored value is kept, because it " \
           "may be the only copy of a secret. To replace it, run 'futurestore delete #{key}', and then Puppet")
  end

  def refuse(message)
    noting { raise PuppetX::Futurestore::Failure.new(message, code: 'ALREADY_SETTLED') }
  end

  # The servers refuse this too, but only after the relay has written the new value to its disk.
  # @return [String, nil] the protection that the stored value has, and the manifest does not ask for
  def lost_protection
    return if !stored? || resource[:sealed_for]
    return 'sealed' if @present.key?('sealedFor')

    'sensitive' if @present['sensitive'] && !resource.revealed_value.last
  end

  # Whether the stored value may be the output of another machine, such as this node before it was rebuilt.
  def unrecorded?
    return false unless resource[:command] && stored?
    return false if readable? && blank?(stored_bytes)

    !last_published.covers?(@present)
  end

  def same_output?
    return readable? && PuppetX::Futurestore::Values.same?(@present, output, @present['contentType']) unless resource.noop?

    resource.notice("this machine has no record of publishing the stored value: without noop, Puppet compares it with the command's output")
    false
  end

  # An output that is only sealed again gets no more time: a token is valid for as long as it was.
  def ttl_ms
    return resource[:ttl] unless stored_output_reused? && @present['expiresAt'] && !resource[:renew]

    ((Time.iso8601(@present['expiresAt']) - Time.now) * 1000).ceil.clamp(1, resource[:ttl])
  end

  # The servers treat the same value without a TTL as no change. Only a new generation removes the expiry.
  def kept_old_ttl?
    resource[:ttl].nil? && @present.is_a?(Hash) && @present['expiresAt'] && @result && @result['generation'] == @present['generation']
  end

  def why_queued
    refusal = relay.refusal
    what = resource[:ensure] == :absent ? 'deletion' : 'value'
    return "no server is reachable; the relay will send the #{what} when it reconnects" unless refusal

    "the servers refuse this relay; it will send the #{what} once they accept it again: #{refusal}"
  end

  def relay
    PuppetX::Futurestore::Run.relay
  end

  # @return [Hash, Symbol, nil] the future; nil: there is none; :unknown: no server answers
  def present
    # A node's first run in noop has not brought the relay.
    return :unknown if resource.noop? && !relay.present?

    relay.patiently { relay.status['connected'] ? relay.future(resource[:key]) : :unknown }
  rescue PuppetX::Futurestore::RelayUnreachable
    raise
  rescue PuppetX::Futurestore::Failure => e
    raise unless e.unanswered?

    :unknown
  end

  # Lets the run know when this fails because an answer is missing: then its key must not be rejected.
  def noting(&block)
    PuppetX::Futurestore::Run.noting(resource, &block)
  end

  def write(kind, body)
    answer = noting { relay.patiently { relay.write(kind, body) } }
    @result = answer['result']
    kept
    return if @result

    PuppetX::Futurestore::Run.current&.promises&.queued(answer['queued']['id'], resource)
  end

  # No server answers. What an earlier run has published is no change, but is queued again in case it was deleted or has expired.
  def same_as_last_run?
    return false unless last_published['fingerprint'] == fingerprint
    return true if resource.noop? || resource[:sealed_for] # A sealed value can't be queued.

    resource[:ensure] == :rejected ? reject : publish
    true
  end

  def last_published
    @last_published ||= PuppetX::Futurestore::Publication.new(resource)
  end

  # Whether the manifest has changed in a way that the stored value does not show.
  def redefined?
    return @redefined if defined?(@redefined)

    last = last_published['definition']
    @redefined = !last.nil? && last != definition(last['secret'])
  end

  def definition(secret)
    text = %i[command user content_type ttl].map { |name| Array(resource[name]).join("\0").b.unpack1('H*') }.join(' ')
    { 'secret' => secret, 'digest' => last_published.digest(text, secret) }
  end

  def fingerprint
    @fingerprint ||= begin
      wanted = %i[ensure code reason command user ttl sealed_for].map { |name| resource[name].to_s }
      bytes, content_type, secret = resource[:ensure] == :rejected || resource[:command] ? ['', '', resource.secret?] : content
      last_published.digest([*wanted, content_type, secret].to_json.b + bytes.b, secret)
    end
  end

  def kept
    unless resource.noop?
      details = resource[:ensure] == :absent ? {} : { 'fingerprint' => fingerprint, 'definition' => definition(resource.secret?) }
      last_published.save(details.merge('state' => resource[:ensure].to_s))
    end
    PuppetX::Futurestore::Run.current&.promises&.kept(resource[:key])
  end

  def same_rejection?
    @present['rejection'].to_h.values_at('code', 'message') == [resource[:code], resource[:reason]]
  end

  # A command does not run while there is a usable value that this machine has published.
  def same_value?
    return false if lost_protection
    return false if resource[:command] && (!reusable_output? || (unrecorded? && !same_output?))
    return same_seal? if resource[:sealed_for]
    return @present['sensitive'] == resource.secret? if resource[:command]

    bytes, content_type, secret = content
    @present['sensitive'] == secret && PuppetX::Futurestore::Values.same?(@present, bytes, content_type)
  end

  # Only the relay can tell: most producers can't read what they have sealed.
  def same_seal?
    return false if resource.noop? && !relay.patiently { resource.need.there?(relay) }

    bytes, content_type, = content
    body = { 'key' => resource[:key], 'sealed_for' => resource.readers }
    noting { relay.patiently { relay.same?(body.merge(PuppetX::Futurestore::Values.to_request(bytes, content_type))) } }
  end

  def stored?
    @present.is_a?(Hash) && @present['state'] == 'resolved'
  end

  def readable?
    stored? && !@present.key?('sealedProblem')
  end

  def stored_bytes
    PuppetX::Futurestore::Values.bytes(@present)
  end

  def reusable_output?
    readable? && !redefined? && !notified? && output_problem(stored_bytes).nil?
  end

  # What a command has printed is sealed or made a secret without running it again.
  def stored_output_reused?
    resource[:command] && resource.secret? && reusable_output?
  end

  def blank?(bytes)
    bytes.b.match?(/\A\s*\z/)
  end

  # A pipeline exits with 0 even if its first program fails, and a published output would stay.
  # @return [String, nil]
  def output_problem(bytes)
    return 'printed nothing' if blank?(bytes)

    JSON.parse(bytes.dup) if resource[:content_type].to_s.split(';').first == PuppetX::Futurestore::Values::JSON_TYPE
    nil
  rescue JSON::ParserError
    'did not print JSON, as its content_type requires'
  end

  def touch
    relay.patiently { relay.write('touch', { 'key' => resource[:key], 'ttl_ms' => resource[:ttl] }) }
  end

  # @return [Array(String, String, Boolean)] bytes, content type, whether it is a secret
  def content
    return [stored_bytes, @present['contentType'], true] if stored_output_reused?
    return [*PuppetX::Futurestore::Values.from_puppet(output, resource[:content_type]), resource.secret?] if resource[:command]
    return [*PuppetX::Futurestore::Values.from_puppet(file, resource[:content_type]), resource.secret?] if resource[:source]

    data, secret = resource.revealed_value
    warn_of_conversions(data)
    [*PuppetX::Futurestore::Values.from_puppet(data, resource[:content_type]), secret]
  end

  def warn_of_conversions(data)
    return if @conversions

    @conversions = PuppetX::Futurestore::JsonConversions.of(data)
    return if @conversions.empty?

    resource.warning("the value is published as JSON, so readers get its #{@conversions.join(', ')} as strings. " \
                     'Convert them with String() in the manifest to make that explicit')
  end

  def file
    File.binread(resource[:source])
  rescue SystemCallError => e
    raise Puppet::Error, "cannot read the source file #{resource[:source]}: #{e.message}"
  end

  def output
    @output ||= run_command
  end

  def run_command
    @command_ran = true
    words = Array(resource[:command])
    words = ['/bin/sh', '-c', words.first] if words.one?
    options = { failonfail: false, combine: false, override_locale: false, sensitive: resource.secret? }
    # Another user may not be allowed to enter the agent's own working directory.
    options.update(uid: resource[:user], cwd: '/') if resource[:user]
    # Puppet ends the command only if the error's class is named here.
    result = Timeout.timeout(resource[:command_timeout], Timeout::Error) { Puppet::Util::Execution.execute(words, options) }
    bytes = result.to_s.b.chomp
    problem = result.exitstatus == 0 ? output_problem(bytes) : "exited with code #{result.exitstatus}"
    return bytes unless problem

    advice = ': fix the command, or add "&& echo ready" if it only signals readiness' if result.exitstatus == 0 && bytes.empty?
    raise Puppet::Error, "the command for #{resource[:key]} #{problem}, so nothing was published#{advice}"
  rescue Timeout::Error
    raise Puppet::Error, "the command for #{resource[:key]} took longer than #{resource[:command_timeout].to_i} s " \
                         '(command_timeout), so nothing was published'
  end
end
