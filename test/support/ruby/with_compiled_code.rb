# Loaded into each Puppet of the tests and examples (see test/support/puppet-agents.ts). Keeps what Ruby has compiled of the system's
# libraries, which saves a fifth of a short run. Our own module is compiled each time.
module WithCompiledCode
  DIRECTORY = File.expand_path("../../../node_modules/.cache/ruby-#{RUBY_VERSION}-#{RUBY_PATCHLEVEL}", __dir__)

  # Ruby asks it for each file that it loads, and compiles the file itself if the answer is nil.
  def load_iseq(path)
    return unless path.start_with?('/usr/lib/ruby/', '/usr/share/rubygems-integration/')

    kept = File.join(DIRECTORY, "#{path.tr('/', '%')}-#{File.mtime(path).to_i}")
    return load_from_binary(File.binread(kept)) if File.exist?(kept)

    compile_file(path).tap { |code| WithCompiledCode.keep(kept, code.to_binary) }
  rescue SystemCallError
    nil
  end

  # Under another name first, so that no other run reads half of it.
  def self.keep(file, bytes)
    [File.dirname(DIRECTORY), DIRECTORY].each { |directory| Dir.mkdir(directory) unless Dir.exist?(directory) }
    File.binwrite("#{file}.#{Process.pid}", bytes)
    File.rename("#{file}.#{Process.pid}", file)
  end
end

RubyVM::InstructionSequence.singleton_class.prepend(WithCompiledCode) if defined?(RubyVM)
