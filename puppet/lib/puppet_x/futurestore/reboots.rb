# frozen_string_literal: true

require_relative 'reboot_command'

module PuppetX
  module Futurestore
    # Passes each command of an exec through `Turns#admit_command`, and each reboot through `Turns#rebooting`. The outcome of a reboot is
    # :scheduled, :failed, :killed (perhaps by the shutdown itself), or :unknown (a command that reboots only sometimes has succeeded).
    module Reboots
      # The exit statuses after SIGHUP, SIGKILL and SIGTERM: none, or that of a shell.
      KILLED = [nil, 129, 137, 143].freeze

      # Marks an exec that is in the `reboot` of a turn.
      module Declared; end

      # Extends a resource of puppetlabs-reboot. Its refresh arranges for `shutdown -r` to run when Puppet exits.
      module RebootResource
        def refresh
          return super unless Run.current && Reboots.possible?(self)

          Run.current.turns.rebooting(self) do
            super()
            :scheduled
          end
        end
      end

      # Extends an exec. Only its provider knows whether `onlyif`, `unless` and `creates` let the command run, and it may be chosen late.
      module ExecResource
        def provider
          super&.extend(ExecProvider)
        end
      end

      module ExecProvider
        def run(command, check = false)
          return super if check || Run.current.nil?

          reboots = Reboots.of_command(resource, command)
          Run.current.turns.admit_command(resource, reboots: reboots != :never)
          return super if reboots == :never

          result = nil
          Run.current.turns.rebooting(resource) do
            result = super(command, check)
            Reboots.outcome(resource, reboots, result.last.exitstatus)
          end
          result
        end
      end

      class << self
        def watch(resource)
          resource.extend(RebootResource) if resource.type == :reboot && resource.respond_to?(:refresh)
          resource.extend(ExecResource) if resource.type == :exec
        end

        # Whether a refresh of the resource can reboot the machine.
        def possible?(resource)
          case resource.type
          when :reboot then !resource.class.validattr?(:when) || resource[:when].to_s != 'pending'
          when :exec then of_command(resource, resource[:refresh] || resource[:command]) != :never
          else false
          end
        end

        # @return [Symbol] as `RebootCommand.reboots`
        def of_command(exec, command)
          exec.is_a?(Declared) ? :always : RebootCommand.reboots(command)
        end

        def outcome(exec, reboots, status)
          return :killed if KILLED.include?(status)
          return :failed unless status.zero? || Array(exec[:returns]).map(&:to_s).include?(status.to_s)

          # With `returns => [0, 1]`, `needed && reboot` succeeds without a reboot.
          reboots == :always && status.zero? ? :scheduled : :unknown
        end
      end
    end
  end
end
