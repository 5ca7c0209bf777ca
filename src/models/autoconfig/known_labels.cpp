#include "models/autoconfig/known_labels.h"

#include "core/base/text.h"
#include "models/autoconfig/imagenet_names.h"

namespace tideline {
namespace {

// COCO's numbers from 1 to 90 (Lin et al., "Microsoft COCO", 2014, appendix II): a star in front of those that its boxes never
// use.
constexpr std::string_view kCocoNames =
    "person;bicycle;car;motorcycle;airplane;bus;train;truck;boat;traffic light;fire hydrant;*street sign;stop sign;parking meter;"
    "bench;bird;cat;dog;horse;sheep;cow;elephant;bear;zebra;giraffe;*hat;backpack;umbrella;*shoe;*eye glasses;handbag;tie;"
    "suitcase;frisbee;skis;snowboard;sports ball;kite;baseball bat;baseball glove;skateboard;surfboard;tennis racket;bottle;"
    "*plate;wine glass;cup;fork;knife;spoon;bowl;banana;apple;sandwich;orange;broccoli;carrot;hot dog;pizza;donut;cake;chair;"
    "couch;potted plant;bed;*mirror;dining table;*window;*desk;toilet;*door;tv;laptop;mouse;remote;keyboard;cell phone;microwave;"
    "oven;toaster;sink;refrigerator;*blender;book;clock;vase;scissors;teddy bear;hair drier;toothbrush";
// Everingham et al., "The Pascal Visual Object Classes Challenge" (2010), table 1, in the order of the alphabet.
constexpr std::string_view kVocNames =
    "aeroplane;bicycle;bird;boat;bottle;bus;car;cat;chair;cow;diningtable;dog;horse;motorbike;person;pottedplant;sheep;sofa;"
    "train;"
    "tvmonitor";

std::vector<std::string> coco(bool with_unused) {
  std::vector<std::string> labels;
  for (std::string& name : split(kCocoNames, ';')) {
    const bool is_unused = name.front() == '*';
    if (is_unused && !with_unused) continue;
    labels.push_back(is_unused ? name.substr(1) : std::move(name));
  }
  return labels;
}

std::vector<std::string> behind_nothing(std::vector<std::string> labels) {
  labels.insert(labels.begin(), "nothing");
  return labels;
}

}  // namespace

KnownLabels detector_labels(std::int64_t classes) {
  switch (classes) {
    case 80: return {"COCO", coco(false)};
    case 90: return {"COCO", coco(true)};
    case 91: return {"COCO", behind_nothing(coco(true))};
    case 20: return {"Pascal VOC", split(kVocNames, ';')};
    default: return {};
  }
}

KnownLabels classifier_labels(std::int64_t classes) {
  if (classes == 1000) return {"ImageNet", split(kImagenetNames, ';')};
  if (classes == 1001) return {"ImageNet", behind_nothing(split(kImagenetNames, ';'))};
  return {};
}

}  // namespace tideline
