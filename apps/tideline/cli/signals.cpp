#include "signals.h"

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <thread>

#include <pthread.h>

#include "command.h"

namespace tideline::app {
namespace {

std::atomic<int> ended_by{0};
std::atomic<bool> catches_hang_ups{false}, has_hang_up{false};

sigset_t ending_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  // The terminal is gone; but whoever was started by nohup stays.
  struct sigaction hang_up {};
  if (::sigaction(SIGHUP, nullptr, &hang_up) == 0 && hang_up.sa_handler != SIG_IGN) sigaddset(&signals, SIGHUP);
  return signals;
}

int wait_for_end(const sigset_t& signals) {
  while (true) {
    int signal = 0;
    sigwait(&signals, &signal);
    if (signal != SIGHUP || !catches_hang_ups) return signal;
    has_hang_up = true;
  }
}

}  // namespace

void block_signals() {
  const sigset_t signals = ending_signals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
}

void watch_signals(const CancelToken& interrupted) {
  block_signals();
  std::thread([interrupted, signals = ending_signals()] {
    ended_by = wait_for_end(signals);
    interrupted.cancel();
    (void)wait_for_end(signals);
    std::_Exit(kExitInterrupted);
  }).detach();
}

void catch_hang_ups() { catches_hang_ups = true; }

bool take_hang_up() { return has_hang_up.exchange(false); }

bool is_ended_by_hand() { return ended_by == SIGINT; }

}  // namespace tideline::app
