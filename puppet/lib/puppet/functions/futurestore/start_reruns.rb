# frozen_string_literal: true

# Records this compilation's inputs if `futurestore::reruns` in Hiera says so. Use the class `futurestore`.
# @api private
Puppet::Functions.create_function(:'futurestore::start_reruns', Puppet::Functions::InternalFunction) do
  # @return The node that publishes the settings, or undef if Hiera has no such entry.
  dispatch :start_reruns do
    scope_param
    param 'String[1]', :default_node
    return_type 'Optional[String]'
  end

  def start_reruns(scope, default_node)
    require_relative '../../../puppet_x/futurestore/observer' unless defined?(PuppetX::Futurestore::Observer)
    settings = PuppetX::Futurestore::RerunSettings.lookup(scope)
    return unless settings

    problem = settings.node_problem
    Puppet.warning("Futurestore: #{scope.compiler.node.name} is excluded from reruns until you fix futurestore::reruns: #{problem}") if problem
    PuppetX::Futurestore::Compilation.of(scope.compiler).settings = settings
    PuppetX::Futurestore::Observer.start if settings.observe?
    settings.node || default_node.downcase
  end
end
