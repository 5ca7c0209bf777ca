// The characters of a speech recogniser, as its vocab.json states them. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "models/stated/hub_files.h"

namespace tideline {

// As `labels` of the step `ctc`: without the blank, and with a space for the word separator. Empty for other models.
inline std::vector<std::string> stated_alphabet(const HubFiles& hub) {
  if (!hub.blank || *hub.blank < 0 || *hub.blank >= std::ssize(hub.tokens)) return {};
  std::vector<std::string> alphabet = hub.tokens;
  alphabet.erase(alphabet.begin() + *hub.blank);
  std::ranges::replace(alphabet, std::string("|"), std::string(" "));
  return alphabet;
}

}  // namespace tideline
