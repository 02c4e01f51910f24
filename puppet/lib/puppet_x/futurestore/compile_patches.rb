# frozen_string_literal: true

require_relative 'awaits'
require_relative 'place'

module PuppetX
  module Futurestore
    # The extensions of Puppet's evaluator that call CompileChecks. Each passes its arguments on, and evaluates nothing twice.
    module CompilePatches
      # The singleton class of Deferred. Not `initialize`, whose parameters Puppet inspects.
      module New
        def new(*)
          super.tap { |value| CompileChecks.activate&.await_texts&.expect if Awaits::FUNCTIONS.include?(value.name) }
        end
      end

      # Deferred. Neither may raise: `pick` and debug messages make such text, and then drop it.
      module Text
        def to_s
          CompileChecks.current&.await_texts&.written(self)
          super
        end

        def inspect
          CompileChecks.current&.await_texts&.written(self)
          super
        end
      end

      # The singleton class of PuppetStack, through which Puppet code calls each function.
      module Stack
        def stack(file, line, receiver, message, arguments, &block)
          checks = message == :call && receiver.is_a?(Puppet::Pops::Functions::Function) && CompileChecks.current
          return super unless checks

          values = arguments.drop(1)
          checks.comparisons.function(receiver.class.name, values)
          checks.await_texts.function(receiver, values, block) { super }
        end
      end

      # CompareOperator: ==, !=, <, in, case and selectors. It calls these again for the elements of arrays and hashes.
      module Operator
        def equals(left, right)
          CompileChecks.current&.comparisons&.equal(left, right)
          super
        end

        def compare(left, right)
          CompileChecks.current&.comparisons&.order(left, right)
          super
        end

        def match(value, pattern, scope = nil)
          CompileChecks.current&.comparisons&.match(value, pattern)
          super
        end

        def include?(whole, part, scope)
          comparisons = CompileChecks.current&.comparisons
          return super unless comparisons

          comparisons.contain(whole, part)
          comparisons.suspended { super }
        end
      end

      # EvaluatorImpl
      module Evaluator
        protected

        # =~ passes its operands to no other method. So they are evaluated here, and Puppet gets them as literals.
        def eval_MatchExpression(expression, scope)
          comparisons = CompileChecks.current&.comparisons
          return super unless comparisons

          left, right = [expression.left_expr, expression.right_expr].map do |one|
            Puppet::Pops::Model::LiteralString.new(one.locator, one.offset, one.length, evaluate(one, scope))
          end
          literal = expression.class.new(expression.locator, expression.offset, expression.length, left, right, expression.operator)
          super(literal, scope).tap { comparisons.match(left.value, right.value.is_a?(String) ? Regexp.new(right.value) : right.value) }
        end

        def delete(whole, parts)
          CompileChecks.current&.comparisons&.subtract(whole, parts)
          super
        end
      end

      # AccessOperator
      module Access
        protected

        def access_Hash(hash, scope, keys)
          CompileChecks.current&.comparisons&.access(hash, keys)
          super
        end
      end

      # AbstractCollector. It compares a parameter of every resource of a type, also of those that it was never meant for.
      module Collector
        def evaluate
          comparisons = CompileChecks.current&.comparisons
          comparisons ? comparisons.suspended { super } : super
        end
      end

      class << self
        # Whether Puppet code has made any Deferred in this process. Ask before `watching` is checked, which makes the constructor.
        def deferred_made?
          !Puppet::Pops::Types::TypeFactory.deferred.instance_variable_get(:@new_function).nil?
        end

        # @return [Array<Place>] what notices an await
        def watching
          [
            Place.new(Awaits.deferred.singleton_class, New, {}),
            Place.new(Puppet::Pops::Types::PObjectType, nil, { new_function: 0 }, %i[@new_function]) do
              Puppet::Pops::Types::TypeFactory.deferred.tap(&:new_function)
            end,
            Place.new(Puppet::Parser::Compiler, nil, { finish: 0, compile: 0, code_id: 0 })
          ]
        end

        # @return [Array<Place>]
        def checking
          evaluator = Puppet::Pops::Evaluator
          [
            Place.new(Awaits.deferred, Text, { to_s: 0 }),
            Place.new(Puppet::Pops::PuppetStack.singleton_class, Stack, { stack: 5 }),
            Place.new(evaluator::CompareOperator, Operator, { equals: 2, compare: 2, match: 2..3, include?: 3 }),
            Place.new(evaluator::EvaluatorImpl, Evaluator, { eval_MatchExpression: 2, delete: 2, evaluate: 2 }),
            Place.new(Puppet::Pops::Model::LiteralString, nil, { initialize: 4 }),
            Place.new(Puppet::Pops::Model::MatchExpression, nil, { initialize: 6 }),
            Place.new(evaluator::AccessOperator, Access, { access_Hash: 3 }),
            Place.new(evaluator::Collectors::AbstractCollector, Collector, { evaluate: 0 })
          ]
        end
      end
    end
  end
end
