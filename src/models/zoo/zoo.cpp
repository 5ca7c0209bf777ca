#include "models/zoo/zoo.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/zoo/networks.h"
#include "models/zoo/series.h"
#include "models/zoo/trained.h"

namespace tideline {

namespace {

struct Network {
  ZooEntry entry;
  void (*build)(zoo::OnnxBuilder&);
  zoo::Published published = {};  // empty: no published weights are read
};

template <auto Build>
void without_weights(zoo::OnnxBuilder& builder) {
  Build(builder, {});
}

// Published counts: parameters and multiply-accumulates as the papers, or the widely used reference implementations, give them.
const std::vector<Network>& networks() {
  static const std::vector<Network> list{
      {{"alexnet", "AlexNet, 2012, grouped convolutions and LRN", 60'965'224, 724'000'000, 0.005},
       zoo::build_alexnet,
       {zoo::build_torchvision_alexnet}},
      {{"branchy-alexnet", "B-AlexNet, 2016, BranchyNet's, 32x32, exits exit1 and exit2", 0, 0, 0}, zoo::build_branchy_alexnet},
      {{"branchy-lenet", "B-LeNet, 2016, BranchyNet's, 28x28 grey, exit exit1", 0, 0, 0}, zoo::build_branchy_lenet},
      {{"ddnn", "DDNN, 2017, six cameras of 16x16 grey pixels; scores by their maximum, maps concatenated", 0, 0, 0},
       zoo::build_ddnn},
      {{"ddnn-concat", "... scores concatenated, maps by their maximum", 0, 0, 0}, zoo::build_ddnn_concat},
      {{"ddnn-mean", "... scores and maps by their means", 0, 0, 0}, zoo::build_ddnn_mean},
      // 5.4 M operations, each multiply-accumulate counted twice; parameters as MLPerf Tiny's reference has them.
      {{"ds-cnn", "DS-CNN S, 2017, wake words and commands, 49x10", 23'756, 2'700'000, 0.02}, zoo::build_ds_cnn},
      {{"inception-v3", "Inception-v3, 2015, 299x299, no auxiliary classifier", 23'834'568, 5'700'000'000, 0.01},
       zoo::build_inception_v3},
      {{"kaldi-dnn", "Kaldi's acoustic model as in Tonic Suite, fully connected, 548 frames", 0, 13'900'857'344, 0},
       zoo::build_kaldi_dnn},
      {{"lenet-300-100", "LeNet-300-100, 1998, fully connected, 28x28 grey", 266'610, 266'200, 0}, zoo::build_lenet_300_100},
      {{"lenet5", "LeNet-5, 1998, 32x32 grey", 61'706, 416'520, 0}, zoo::build_lenet5},
      {{"lenet5-caffe", "LeNet-5 of Caffe and Deep Compression, 28x28 grey", 431'080, 2'293'000, 0}, zoo::build_lenet5_caffe},
      {{"mobilenet-v1", "MobileNet v1, 2017, width 1.0", 4'231'976, 569'000'000, 0.005}, zoo::build_mobilenet_v1},
      {{"mobilenet-v2", "MobileNet v2, 2018, width 1.0", 3'504'872, 300'000'000, 0.005},
       without_weights<zoo::build_mobilenet_v2>,
       {zoo::build_mobilenet_v2, zoo::published_mobilenet_v2_layer, zoo::timm_mobilenet_v2_layer}},
      {{"resnet18", "ResNet-18, 2015", 11'689'512, 1'814'000'000, 0.005},
       without_weights<zoo::build_resnet18>,
       {zoo::build_resnet18, zoo::published_resnet_layer}},
      {{"resnet50", "ResNet-50, 2015, stride in the 3x3 (v1.5)", 25'557'032, 4'090'000'000, 0.005},
       without_weights<zoo::build_resnet50>,
       {zoo::build_resnet50, zoo::published_resnet_layer}},
      {{"senna-chk", "SENNA's chunker as in Tonic Suite, 28 words", 0, 0, 0}, zoo::build_senna_chk},
      {{"senna-ner", "... its named-entity tagger", 0, 0, 0}, zoo::build_senna_ner},
      {{"senna-pos", "... its part-of-speech tagger", 0, 2'898'000, 0}, zoo::build_senna_pos},
      {{"shufflenet", "ShuffleNet v1, 2017, g=3, 1x", 0, 137'000'000, 0.03}, zoo::build_shufflenet},
      {{"shufflenet-v2", "ShuffleNet v2, 2018, 1x", 2'278'604, 145'000'000, 0.005},
       without_weights<zoo::build_shufflenet_v2>,
       {zoo::build_shufflenet_v2}},
      {{"squeezenet", "SqueezeNet v1.0, 2016", 1'248'424, 833'000'000, 0.005},
       zoo::build_squeezenet,
       {zoo::build_torchvision_squeezenet, zoo::published_squeezenet_layer}},
      {{"vgg16", "VGG-16, 2014, configuration D", 138'357'544, 15'470'000'000, 0.005}, zoo::build_vgg16},
      {{"vgg19", "VGG-19, 2014, configuration E", 143'667'240, 19'630'000'000, 0.005}, zoo::build_vgg19},
      // Keras counts 22,910,480 with running averages; timm's table has 8.4 G multiply-accumulates, in two digits.
      {{"xception", "Xception, 2017, 299x299", 22'855'952, 8'400'000'000, 0.006}, zoo::build_xception},
      // 62.94 "Bn" FLOPs, each multiply-accumulate counted twice.
      {{"yolov2", "YOLOv2, 2016, 608x608, COCO, without decoding", 0, 31'470'000'000, 0.005}, zoo::build_yolov2},
  };
  return list;
}

Result<const Network*> find(std::string_view name) {
  std::vector<std::string_view> names;
  for (const Network& network : networks()) {
    if (network.entry.name == name) return &network;
    names.push_back(network.entry.name);
  }
  for (const SeriesEntry& entry : series_entries())
    if (entry.name != name) names.push_back(entry.name);
  const std::string_view near = nearest(name, names);
  return Error{ErrorCode::kNotFound,
               near.empty() ? fmt::format("there is no network '{}'; `tideline zoo --list` shows all of them", printable(name))
                            : fmt::format("there is no network '{}'; did you mean '{}'?", printable(name), near)};
}

}  // namespace

const std::vector<ZooEntry>& zoo_entries() {
  static const std::vector<ZooEntry> entries = [] {
    std::vector<ZooEntry> all;
    for (const Network& network : networks()) all.push_back(network.entry);
    return all;
  }();
  return entries;
}

Result<std::string> zoo_model(std::string_view name, std::uint64_t seed) {
  TIDELINE_TRY(const Network* network, find(name));
  zoo::OnnxBuilder builder(name);
  network->build(builder);
  return builder.finish(seed);
}

Result<TrainedModel> zoo_model(std::string_view name, const StoredTensors& trained) {
  TIDELINE_TRY(const Network* network, find(name));
  const zoo::Published& published = network->published;
  if (published.build == nullptr) {
    std::vector<std::string_view> names;
    for (const Network& other : networks())
      if (other.published.build != nullptr) names.push_back(other.entry.name);
    return Error{ErrorCode::kUnsupported, fmt::format("'{}' cannot import weights; these can: {}", name, fmt::join(names, ", "))};
  }
  const StoredTensors weights = zoo::without_shared_prefix(trained);
  zoo::OnnxBuilder builder(name);
  published.build(builder, weights);
  const bool is_timm = published.timm_layer != nullptr && weights.contains("conv_stem.weight");
  TIDELINE_TRY(std::string onnx, zoo::finish_trained(builder, weights, is_timm ? published.timm_layer : published.layer));
  return TrainedModel{std::move(onnx), builder.counts()};
}

Result<ZooCounts> zoo_counts(std::string_view name) {
  TIDELINE_TRY(const Network* network, find(name));
  zoo::OnnxBuilder builder(name);
  network->build(builder);
  return builder.counts();
}

}  // namespace tideline
