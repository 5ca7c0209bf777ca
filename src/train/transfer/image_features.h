// The features that a frozen trunk makes of class folders. Images are read in parts, so only the features must fit into memory.
#pragma once

#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/data/class_folders.h"
#include "train/exits/frozen_trunk.h"

namespace tideline::train {

struct ImageFolder {
  std::string path;
  ClassFolders listed;  // ClassPicture::folder is the number of the class
};

// `classes`: null where the folder defines them.
Result<ImageFolder> list_images(const std::string& path, const std::vector<std::string>* classes);

struct ImageFeatures {
  Features features;
  std::vector<std::string> files = {};  // of each sample
};

// `trunk`: Trunk::onnx, which makes `width` features. Adds the unreadable images to the folder's `left_out`. kInvalidArgument if
// the features are too many or not finite.
Result<ImageFeatures> read_features(Engine& engine, const Model& trunk, std::size_t width, InputSection section,
                                    ImageFolder& folder, const Control& control);

// Moves a seeded fifth of each class from `train` to the result: at least one image, but not the only one.
ImageFeatures hold_out(ImageFeatures& train, std::size_t classes, std::uint64_t seed);

// Centres the features and brings their mean square to 1, so that one learning rate suits every trunk.
struct Standardiser {
  std::vector<float> mean;
  double variance = 0;  // the mean of the features' variances

  static Standardiser of(const Features& features);
  float scale() const;
  void apply(Features& features) const;
};

}  // namespace tideline::train
