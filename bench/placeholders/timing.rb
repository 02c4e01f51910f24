# frozen_string_literal: true

# Loaded into Puppet. Prints the CPU time of the process when it exits.
at_exit { puts "CPU seconds: #{Process.clock_gettime(Process::CLOCK_PROCESS_CPUTIME_ID)}" }
