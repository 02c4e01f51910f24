# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Ruby before 3.4 puts the `inspect` of an object into a NoMethodError. For most of this module's objects, that would be the
    # whole catalog, with its secrets.
    module Opaque
      # Applies to all classes that the namespace has now.
      def self.cover(namespace)
        classes = namespace.constants.map { |name| namespace.const_get(name) }.grep(Class).reject { |one| one <= Exception }
        classes.each { |one| one.include(self) }
      end

      def inspect
        "#<#{self.class.name}>"
      end
    end
  end
end
