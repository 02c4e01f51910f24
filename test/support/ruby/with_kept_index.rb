# Loaded into each Puppet of the tests and examples (see test/support/puppet-agents.ts). Puppet's autoloader appends each file to
# $LOADED_FEATURES, after which Ruby 3.1 resolves the real path of every loaded file again: 300,000 system calls in a short run. Here
# `require` makes the entry instead, without running the file, so Ruby keeps its index.
module WithKeptIndex
  # Ruby calls this for each file that it loads.
  def load_iseq(path)
    file = Thread.current[:only_register]
    return compile('') if file && File.identical?(file, path)

    super if defined?(super)
  end
end

if defined?(RubyVM) && RUBY_VERSION.start_with?('3.1.')
  RubyVM::InstructionSequence.singleton_class.prepend(WithKeptIndex)

  def $LOADED_FEATURES.<<(file)
    return super unless file.end_with?('.rb') && File.absolute_path?(file) && File.file?(file)

    begin
      Thread.current[:only_register] = file
      require file
    ensure
      Thread.current[:only_register] = nil
    end
    self
  end
end
