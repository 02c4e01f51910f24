# frozen_string_literal: true

# recorder.rb CASES.json RESULT.json ARGUMENTS…
# Runs `puppet ARGUMENTS…` in the sandbox, and records its effects. Types, providers and files are real. External commands are recorded
# instead of executed, so that one run can manage packages, firewalls and databases in seconds.
abort 'recorder.rb changes the system, so it runs only in sandbox.sh' unless File.directory?('/run/programs')

require 'fileutils'
require 'json'
require 'pty'
require 'puppet/util/command_line'
require 'puppet/transaction'

module Recorder
  CASES = JSON.parse(File.read(ARGV.shift))
  RESULT = ARGV.shift
  # Commands that change nothing, with their output and exit code. Providers cache the answers, so these are not recorded.
  QUERIES = {
    /tables-save/ => ["*filter\n:INPUT ACCEPT [0:0]\nCOMMIT\n", 0],
    /dpkg-query.* \S*case\d+/ => ['', 1],
    /dpkg-query|apt-mark show|apt-cache|crontab.* -l|mount$|loginctl (list|show)|apache2ctl -M|mysql.* -NBe|systemctl (cat|show)/ => ['', 0],
    /getent passwd/ => ['root:x:0:0::/root:/bin/sh', 0],
    /mysql_config_editor print/ => ['', 0],
    /--tuples-only --quiet/ => ['1', 0],
    /systemctl is-(active|enabled)/ => ['disabled', 1],
  }.freeze

  @effects = Hash.new { |all, resource| all[resource] = [] }

  class << self
    attr_accessor :report

    def prepare
      CASES.each do |one|
        uid = 20_000 + one['id'][/\d+/].to_i
        FileUtils.mkdir_p("/srv/#{one['id']}")
        File.write('/etc/passwd', "#{one['id']}-user:x:#{uid}:1::/srv/#{one['id']}:/bin/sh\n", mode: 'a')
        one['files'].each do |name, content|
          path = File.expand_path(name, "/srv/#{one['id']}")
          FileUtils.mkdir_p(File.dirname(path))
          File.write(path, content)
        end
        FileUtils.chown_R(uid, nil, "/srv/#{one['id']}")
      end
      @before = files
    end

    def files
      CASES.to_h do |one|
        paths = Dir.glob("/srv/#{one['id']}/**/*", File::FNM_DOTMATCH) + Dir.glob(one['files'].keys.grep(%r{\A/}))
        [one['id'], paths.sort.map { |path| describe(path) }]
      end
    end

    def describe(path)
      stat = File.lstat(path)
      content = stat.symlink? ? File.readlink(path) : stat.file? && File.read(path).scrub
      stable("#{path} #{stat.mode.to_s(8)} #{stat.uid}:#{stat.gid} #{content}")
    end

    # Without times, addresses of objects, and names of temporary files.
    def stable(text)
      text.gsub(/^# HEADER.*\n|0x\h{8,}|\d{8}-\d+-\w+|\d{4}-\d\d-\d\d \d\d:[\d:.]+/, '')
    end

    def plain(value)
      return value.map { |one| plain(one) } if value.is_a?(Array) || value.is_a?(Hash)

      value.respond_to?(:unwrap) ? plain(value.unwrap) : value.to_s
    end

    def during(resource)
      @resource = resource
      yield
    ensure
      @resource = nil
    end

    def effect(text)
      @effects[@resource.ref] << stable(text) if @resource
    end

    def execute(command, options)
      line = [plain(command)].join(' ')
      _, answer = QUERIES.find { |pattern, _| pattern.match?(line) }
      input = options[:stdinfile] && File.read(options[:stdinfile])
      effect("runs #{line} #{plain(options.slice(:uid, :gid, :cwd, :custom_environment))} #{File.umask} #{input}") unless answer
      output, code = answer || ['', line.include?('/bin/false') ? 1 : 0]
      raise Puppet::ExecutionFailure, "#{line} returned #{code}" if code != 0 && options[:failonfail]

      Puppet::Util::Execution::ProcessOutput.new(output, code)
    end

    def save
      return unless report&.transaction_completed

      resources = report.resource_statuses.values.map do |status|
        events = status.events.reject { |event| event.status == 'failure' }.map { |event| "event #{event.property} #{event.status}" }
        { ref: status.resource, failed: status.failed? || status.failed_to_restart? || false, skipped: status.skipped || false,
          effects: @effects[status.resource] + events, messages: status.events.map(&:message), reported: status.to_data_hash.to_s }
      end
      File.write(RESULT, JSON.generate(resources: resources, before: @before, after: files, order: @effects.reject { |_, all| all.empty? }.keys))
    end
  end

  module Execution
    def execute(command, options = { failonfail: true })
      # A diff could show a secret.
      Array(command).first == 'diff' ? super : Recorder.execute(command, options)
    end

    def execpipe(command, *)
      yield StringIO.new(Recorder.execute(command, {}))
    end
  end

  # Some parameters, such as a timeout, leave no trace. For these, the value that the provider gets is the effect.
  module Harness
    def evaluate(resource)
      Recorder.report = transaction.report if transaction.catalog.host_config?
      Recorder.during(resource) do
        resource.eachparameter do |one|
          next if one.metaparam?

          text = "has #{one.name} #{Recorder.plain(one.value)}"
          # With ensure_newline, concat modifies its fragments' strings when it builds the file. That file is compared exactly.
          Recorder.effect(resource.type == :concat_fragment ? text.chomp : text)
        end
        super
      end
    end
  end

  module Refresh
    def process_callback(resource, *)
      Recorder.during(resource) { super }
    end
  end
end

Puppet::Util::Execution.singleton_class.prepend(Recorder::Execution)
Puppet::Transaction::ResourceHarness.prepend(Recorder::Harness)
Puppet::Transaction::EventManager.prepend(Recorder::Refresh)
PTY.define_singleton_method(:spawn) { |*command| Recorder.execute(command, {}) }
Recorder.prepare
$stdout.sync = true
$stderr.reopen($stdout)
at_exit { Recorder.save }
Puppet::Util::CommandLine.new('puppet', ARGV).execute
