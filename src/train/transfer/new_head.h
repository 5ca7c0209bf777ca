// Transfer learning: replaces the classifier of a trained model by a linear one for the user's folders of images. The trunk stays
// frozen (train/exits/frozen_trunk.h). Images are read in parts, so only their features must fit into memory.
//
//   TIDELINE_TRY(const NewHead made, train_new_head(model, section, {.images = "photos", .out = "pets"}, run_job, control));
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/input/picture_files.h"
#include "net/access/node_access.h"
#include "train/exits/frozen_trunk.h"

namespace tideline::train {

struct NewHeadRequest {
  std::string images;       // a folder with a subfolder for each class
  std::string test_images;  // the same; empty: a fifth of each class is held out
  std::string cut;          // as cut_trunk() takes it
  std::string out;          // a folder, for new_head_files()
  std::size_t epochs = 0;   // 0: chosen by the number of images
  std::uint64_t seed = 1;
  int threads = 1;
  std::string cluster;  // a file; `images` is then in the data folder of each of its nodes
  double quorum = 0.5;  // the share of the training nodes that must be ready
  NodeAccess access = {};
  std::vector<std::string> inputs;  // the model's files
  std::function<void(const std::string&)> note = [](const std::string&) {};
};

struct NewHead {
  struct Class {
    std::string name;
    std::size_t train = 0;  // images
    std::size_t test = 0;
    std::size_t correct = 0;
  };
  struct Federation {
    struct Node {
      Class images;  // of all classes, under the node's name
      std::size_t left_out = 0;
      bool has_finished = false;  // it was there after the last round
    };
    std::vector<Node> nodes = {};
    std::size_t rounds = 0;
    Bytes update_bytes = 0;  // the mean, at the sockets
    Bytes trunk_bytes = 0;
  };
  std::string features;  // the model's tensor that the head reads
  std::vector<Class> classes;
  std::optional<double> accuracy;  // on the test images; none if the nodes could hold none out
  double baseline = 0;             // that of always predicting the largest class
  std::vector<std::string> warnings;
  std::optional<Federation> federation;
  std::vector<LeftOut> left_out;
  std::size_t files = 0;  // in both folders
};

struct NewHeadFiles {
  std::string model, config;
  std::string results;  // CSV: each test image with its class and the prediction
};
NewHeadFiles new_head_files(const std::string& out);

// kInvalidArgument unless the class folders of `folder` are at least two, and can be labels.
Status check_head_classes(const std::vector<std::string>& classes, const std::string& folder);

// `model` has one input, which `section` prepares. kInvalidArgument for fewer than two classes and for a class with too few
// readable images; otherwise as cut_trunk().
Result<NewHead> train_new_head(Model model, const InputSection& section, const NewHeadRequest& request, const RunJob& run,
                               const Control& control);

}  // namespace tideline::train
