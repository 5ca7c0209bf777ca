// Every account can read a process's arguments, so a program works with a copy and overwrites those that may hold a secret.
#pragma once

#include <string>
#include <vector>

namespace tideline::app {

class HiddenArguments {
 public:
  // Leaves NAME=*** or *** of each address, login, map and command in the process list. Once, before there are other threads.
  HiddenArguments(int argc, char** argv);
  HiddenArguments(const HiddenArguments&) = delete;
  HiddenArguments& operator=(const HiddenArguments&) = delete;

  // As they were given. They live as long as this.
  char** argv() { return pointers_.data(); }

 private:
  std::vector<std::string> words_;
  std::vector<char*> pointers_;
};

}  // namespace tideline::app
