# frozen_string_literal: true

module PuppetX
  module Futurestore
    # Recognizes commands that reboot the machine, by the same rules as `futurestore turn` (reboot-commands.ts, which explains them).
    module RebootCommand
      HARMLESS_OPTION = /\A(?:--(?:help|dry-run|show|when=cancel|when=show|wtmp-only|host(?:=.*)?|machine(?:=.*)?)|-[wkc]|-[HM].*)\z/.freeze
      WRAPPER = /\A(?:sudo|doas|env|exec|nohup|nice|setsid|time|timeout|systemd-run|if|then|elif|else|while|until|do|[!{])\z/.freeze
      WRAPPER_ARGUMENT = /\A(?:-|\w+=|\d[\d.]*[smhd]?\z)/.freeze
      OPTION_WITH_VALUE = /\A(?:-[ug]|--(?:user|group|unit|message|when))\z/.freeze
      SHELL = /\A(?:sh|ash|bash|dash|ksh|zsh|su)\z/.freeze
      BRANCHING = /\A(?:if|case|while|until|for|function|exit|return)\z/.freeze
      HERE_DOCUMENT = /<<-?[ \t]*["'\\]?(\w+)["']?([^\n]*)\n(?:.*?\n)??\t*\1(?=\n|\z)/m.freeze
      TOKEN = /\#[^\n]*|&&|\|\||\(\)|[;&|()\n]|(?:[<>]&|'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s;&|()'"\\])+/m.freeze
      OPERATOR = /\A(?:&&|\|\||\(\)|[;&|()\n])\z/.freeze
      QUOTED = /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)/m.freeze

      # `after` is the operator before the command.
      Simple = Struct.new(:after, :words)

      class << self
        # @param command [String, Array<String>] a line for the shell, or a program and its arguments
        # @return [Symbol] :always if it cannot succeed without having requested a reboot, :sometimes, or :never
        def reboots(command)
          case command
          when String then of_line(command.scrub)
          when Array then of_words(command.flatten.map { |word| word.to_s.scrub })
          else :never
          end
        end

        private

        def of_words(all)
          words = all.reject.with_index { |_, index| index.positive? && OPTION_WITH_VALUE.match?(all[index - 1]) }
          program, *rest = words.drop_while { |word| WRAPPER.match?(base_name(word)) || WRAPPER_ARGUMENT.match?(word) }
          name = base_name(program.to_s)
          return reboot_program?(name, rest) ? :always : :never unless SHELL.match?(name)

          of_line(rest.drop_while { |word| !word.match?(/\A-[a-z]*c\z/) }[1].to_s)
        end

        def reboot_program?(name, words)
          return false if words.any? { |word| HARMLESS_OPTION.match?(word) }

          case name
          when 'systemctl' then %w[reboot kexec].include?(words.find { |word| !word.start_with?('-') })
          when 'shutdown' then words.any? { |word| word.match?(/\A(?:-[a-jl-z]*r[a-jl-z]*|--reboot)\z/) }
          when 'init', 'telinit' then words.first == '6'
          else name == 'reboot'
          end
        end

        def of_line(line)
          commands = simple_commands(line)
          verdicts = commands.each_with_index.map do |command, index|
            verdict = of_words(command.words)
            verdict == :always && skippable?(commands, index) ? :sometimes : verdict
          end
          (%i[always sometimes] & verdicts).first || :never
        end

        def simple_commands(line)
          line.gsub(HERE_DOCUMENT, '\2').gsub("\\\n", '').scan(TOKEN).each_with_object([Simple.new(';', [])]) do |text, commands|
            if text == '(' && commands.last.words.empty?
              commands.last.words << '{'
            elsif !OPERATOR.match?(text)
              commands.last.words << unquoted(text) unless text.start_with?('#')
            elsif commands.last.words.any? || %w[&& || &].include?(text)
              commands << Simple.new(text, [])
            end
          end
        end

        def skippable?(commands, index)
          up_to_here = commands[0..index]
          operators = up_to_here.map(&:after).reverse.take_while { |after| ![';', "\n"].include?(after) }
          operators += up_to_here.select { |command| command.words.first == '{' }.map(&:after)
          branch = up_to_here.any? { |command| command.after == '()' || BRANCHING.match?(command.words.first) }
          branch || operators.include?('||') || (condition?(up_to_here, operators) && hides_failure?(commands.drop(index + 1)))
        end

        def condition?(commands, operators)
          own = operators.include?('&&') && commands.each_cons(2).any? { |one, other| other.after == '&&' && one.words[-2] != 'sleep' }
          own || commands.last.words.any? { |word| word.gsub(/sleep \S+ &&/, '').include?('&&') }
        end

        def hides_failure?(commands)
          commands.any? { |command| command.after == '&' || (command.after != '&&' && (command.words - ['}']).any?) }
        end

        def unquoted(word)
          word.gsub(QUOTED) do
            single, double, escaped = Regexp.last_match.captures
            single || double&.gsub(/\\(["\\$`])/, '\1') || escaped
          end
        end

        def base_name(program)
          program.rpartition('/').last
        end
      end
    end
  end
end
