# frozen_string_literal: true

# Lets this Puppet server compile the classes that nodes are ordered to apply. It does nothing in regular Puppet runs. Call it
# before anything is declared: in the first manifest, or at the top of site.pp.
#
# @example manifests/00-futurestore.pp
#   futurestore::orders()
Puppet::Functions.create_function(:'futurestore::orders', Puppet::Functions::InternalFunction) do
  # @param socket The relay's socket on the Puppet server. Default: the one in futurestore.yaml in Puppet's confdir.
  dispatch :orders do
    scope_param
    optional_param 'String[1]', :socket
  end

  def orders(scope, socket = nil)
    compiler = scope.compiler
    wanted = compiler.node.facts&.values&.fetch('futurestore_order', nil)
    # A compilation from stored facts, as `puppet catalog compile` does it, is no run of the node.
    return if wanted.nil? || compiler.node.trusted_data['authenticated'] != 'remote'

    # The catalog omits the class `futurestore`, which starts these.
    require_relative '../../../puppet_x/futurestore/compile_checks' unless defined?(PuppetX::Futurestore::CompileChecks)
    PuppetX::Futurestore::CompileChecks.start
    require_relative '../../../puppet_x/futurestore/ordered_class' unless defined?(PuppetX::Futurestore::OrderedClass)
    PuppetX::Futurestore::OrderedClass.compile(compiler, wanted, socket)
  end
end
