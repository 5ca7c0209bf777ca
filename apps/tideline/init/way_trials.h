// Which way to prepare pictures is the right one: each likely one is tried on pictures of which it is known what they show.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "models/autoconfig/reading.h"

namespace tideline::app {

// Of a classifier `right` counts pictures. Of a detector it counts objects that a box of their class covers by at least half
// (intersection over union), and `wrong` the boxes that cover none.
struct WayTrial {
  std::string name;
  InputSection input;
  std::size_t right = 0;
  std::size_t wrong = 0;
  std::size_t all = 0;
  std::optional<double> loss = {};  // of a classifier's scores: mean cross-entropy, which tells ways apart on few pictures
  // Pictures answered right; of boxes the F1 score.
  double accuracy() const;
};

// `folder`: a folder of pictures for each class, or pictures with a .txt of boxes each (`images` and `labels` beside each other,
// or the files themselves), as YOLO's tools write them. The reading's own way first.
Result<std::vector<WayTrial>> try_ways(const Context& context, const std::string& model, const Reading& reading,
                                       const std::string& folder, int threads);

// Takes the best one where it is clearly better than the first, and writes into the remarks what was seen.
void settle_way(Reading& reading, const std::vector<WayTrial>& trials, const std::string& folder);

}  // namespace tideline::app
