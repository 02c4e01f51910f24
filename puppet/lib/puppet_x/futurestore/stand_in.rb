# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Extends the Puppet::Type of a LateResource. Until the values are known, it only holds the resource's place in the
    # catalog and the graph. Afterwards, each method is the type's own.
    module StandIn
      # @return [LateResource]
      attr_accessor :futurestore_late

      def []=(name, value)
        if futurestore_late.sketching?
          futurestore_late.try(name.to_sym) { super }
        else
          # Some types, such as datacat, set the parameters of other resources.
          futurestore_late.assigned[name] = value unless futurestore_late.built?
          super
        end
      end

      def set_default(name)
        futurestore_late.sketching? ? futurestore_late.try(name) { super } : super
      end

      %i[validate_resource finish pre_run_check].each do |check|
        define_method(check) { super() if futurestore_late.built? }
      end

      # Puppet's bookkeeping needs a name early, and the title will do.
      def name
        LateResource.on_read(nil) { super }
      end

      def suitable?
        (!futurestore_late.built? && futurestore_late.names.include?(:provider)) || super
      end

      # Relations adds the missing ones when the values are known.
      def autorelation(*)
        super
      rescue StandardError
        raise if futurestore_late.built?

        []
      end

      # Puppet redacts only properties. Any other parameter, such as the `changes` of augeas, can affect all of them.
      def futurestore_hide_diff(names)
        own, others = names.partition { |name| self.class.attrtype(name) == :property }
        (others.empty? ? own.filter_map { |name| parameter(name) } : properties).each { |property| property.sensitive = true }
        self[:show_diff] = false if others.any? && self.class.attrtype(:show_diff) == :param
      end

      private

      def set_parameters(*)
        futurestore_late.leave_open if futurestore_late.sketching?
        super
      end
    end
  end
end
