# frozen_string_literal: true

require_relative '../../../puppet_x/futurestore/hooks' unless defined?(PuppetX::Futurestore::Hooks)

Puppet::Type.type(:futurestore_wait).provide(:relay) do
  desc 'Waits through the Futurestore relay on this node.'

  # @return [Symbol] available; pending: a value is missing
  def state
    need = resource.need
    return :pending if %i[timed_out stopped failed].include?(need.state)
    # A node's first run in noop has not brought the relay.
    return :pending if resource.noop? && !relay.present?

    relay.patiently { need.there?(relay) } ? :available : :pending
  rescue PuppetX::Futurestore::RelayUnreachable
    raise
  rescue PuppetX::Futurestore::Failure
    # The wait reports what is wrong.
    :pending
  end

  def wait
    @started_ms = PuppetX::Futurestore::Durations.now_ms
    PuppetX::Futurestore::Run.noting(resource) { resource.need.wait(relay) }
  end

  def change
    waited = PuppetX::Futurestore::Durations.now_ms - @started_ms
    "#{resource.need} available after #{PuppetX::Futurestore::Durations.text(waited)}"
  end

  private

  def relay
    PuppetX::Futurestore::Run.relay
  end
end
